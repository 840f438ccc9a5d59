import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';

/** Returns a test for whether a WebSocket request comes from one of these web pages, or from no page. */
export function originCheck(allowedOrigins: readonly string[]): (request: IncomingMessage) => boolean {
  const allowed = new Set(allowedOrigins.map(canonical));
  return ({ headers: { origin, host }, socket }) => {
    if (origin === undefined || allowed.has(canonical(origin))) return true;
    // Paho sends the listener's own address. So does a page after DNS rebinding, which needs a name and fails with TLS.
    const url = URL.canParse(origin) ? new URL(origin) : undefined;
    if (url === undefined || canonical(origin) !== canonical(`${url.protocol}//${host}`)) return false;
    if ('encrypted' in socket) return url.protocol !== 'http:' || url.port !== '';
    return url.hostname === 'localhost' || isIP(url.hostname.replace(/^\[|\]$/g, '')) !== 0;
  };
}

/** `URL.origin` is "null" for the schemes of apps and browser extensions. */
function canonical(origin: string): string {
  if (!URL.canParse(origin)) return origin;
  const { protocol, host } = new URL(origin);
  return `${protocol}//${host.toLowerCase()}`;
}
