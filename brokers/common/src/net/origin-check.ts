import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { isLoopback } from '@robustmq/core/internal/runtime';

/** Returns a test for whether a WebSocket request comes from one of these web pages, or from no page. */
export function originCheck(allowedOrigins: readonly string[]): (request: IncomingMessage) => boolean {
  const allowed = new Set(allowedOrigins.map(canonical));
  return (request) => {
    const { origin, host } = request.headers;
    if (origin === undefined || allowed.has(canonical(origin))) return true;
    // Paho sends the listener's own address
    const page = URL.parse(origin);
    return page !== null && canonical(origin) === canonical(`${page.protocol}//${host}`) && isOwnHost(page, request);
  };
}

/** Whether a WebSocket request comes from a page that is served neither by the listener's host nor by the visitor's. */
export function isCrossSite(request: IncomingMessage): boolean {
  const { origin, host } = request.headers;
  if (origin === undefined) return false;
  const page = URL.parse(origin);
  if (page === null) return true;
  return (
    !isLoopback(addressIn(page)) && !(page.hostname === URL.parse(`ws://${host}`)?.hostname && isOwnHost(page, request))
  );
}

/** After DNS rebinding, a page has the listener's name too. That needs a name, and fails with TLS. */
function isOwnHost(page: URL, { socket }: IncomingMessage): boolean {
  if ('encrypted' in socket) return page.protocol !== 'http:' || page.port !== '';
  return page.hostname === 'localhost' || isIP(addressIn(page)) !== 0;
}

function addressIn({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '');
}

/** `URL.origin` is "null" for the schemes of apps and browser extensions. */
function canonical(origin: string): string {
  if (!URL.canParse(origin)) return origin;
  const { protocol, host } = new URL(origin);
  return `${protocol}//${host.toLowerCase()}`;
}
