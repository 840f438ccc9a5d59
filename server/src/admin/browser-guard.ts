/**
 * Keeps web pages from using a visitor's browser to reach the Admin API, by DNS rebinding or by cross-site requests.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { hostname } from 'node:os';
import { RobustError } from '@robustmq/core';
import type { Config } from '@robustmq/core/internal/config';
import { isLoopback } from '@robustmq/core/internal/runtime';
import { clientPorts } from '@robustmq/core/internal/settings';
import type { FastifyRequest } from 'fastify';

type Request = Pick<FastifyRequest, 'method' | 'hostname' | 'headers'>;

export interface AdminNames {
  readonly boundTo: string;
  /** Host names allowed in addition to IP addresses and `localhost`. `*.example.com` matches all subdomains. */
  readonly allowed: readonly string[];
}

/** The node's own names, and `admin.allowedHosts`. */
export function adminNames(config: Config): AdminNames {
  const { admin, cluster, meta } = config;
  const own = [...clientPorts(config), cluster, meta].flatMap(({ host, advertised }) =>
    typeof advertised === 'string' ? [String(host), advertised.replace(/:\d+$/, '')] : [String(host)],
  );
  return { boundTo: admin.host, allowed: [hostname(), ...own, ...(admin.allowedHosts ?? [])] };
}

export class BrowserGuard {
  readonly #isLoopback: boolean;
  readonly #allowed: readonly string[];

  constructor({ boundTo, allowed }: AdminNames = { boundTo: '127.0.0.1', allowed: [] }) {
    this.#isLoopback = isLoopback(boundTo);
    this.#allowed = ['localhost', ...allowed].map(canonical);
  }

  /** The error for a request that must be rejected, if any. Called for every request, before its login is checked. */
  refusal(request: Request): RobustError | undefined {
    if (this.#isLoopback && !this.#isKnownHost(request)) return hostNotAllowed(request);
    // a browser also attaches a stored password to requests from other pages
    const isRead = request.method === 'GET' || request.method === 'HEAD';
    return isRead ? undefined : originRefusal(request);
  }

  /**
   * Extra checks for a request that would get the rights of `access.anonymous`. Returns an error if it must be
   * rejected.
   */
  anonymousRefusal(request: Request): RobustError | undefined {
    if (isFromBrowser(request.headers) && !this.#isKnownHost(request)) return hostNotAllowed(request);
    return originRefusal(request);
  }

  #isKnownHost(request: Request): boolean {
    const name = canonical(request.hostname);
    if (name === '' || isIP(name) !== 0) return true;
    return this.#allowed.some((known) => (known.startsWith('*.') ? name.endsWith(known.slice(1)) : name === known));
  }
}

/**
 * After DNS rebinding a page's GET is same-origin and, over plain HTTP, has neither Origin nor Sec-Fetch-*. Some
 * browsers let the page set User-Agent, but it cannot remove Accept-Language. Node's fetch sends that header too,
 * together with Sec-Fetch-Mode, which a page cannot set and a browser sends only with Sec-Fetch-Site.
 */
function isFromBrowser(headers: IncomingHttpHeaders): boolean {
  if (headers.origin !== undefined || headers['sec-fetch-site'] !== undefined) return true;
  if (headers['accept-language'] !== undefined && headers['sec-fetch-mode'] === undefined) return true;
  return /^Mozilla\/(?!.*PowerShell)/.test(headers['user-agent'] ?? '');
}

function canonical(name: string): string {
  return name.toLowerCase().replace(/^\[|\]$|\.$/g, '');
}

function hostNotAllowed({ hostname: name }: Request): RobustError {
  return new RobustError('HOST_NOT_ALLOWED', `${name.slice(0, 100)} is not a known name of this node`, {
    hint: 'Use its IP address, or add the name to admin.allowedHosts',
  });
}

function originRefusal({ headers: { origin, host } }: Request): RobustError | undefined {
  if (origin === undefined || (host !== undefined && URL.parse(origin)?.host === host)) return undefined;
  return new RobustError('ORIGIN_NOT_ALLOWED', `a page from ${origin.slice(0, 100)} may not send this request`, {
    hint: 'Only pages served by this node are allowed; other clients should not send an Origin header',
  });
}
