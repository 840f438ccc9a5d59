/** Finds problems in a host, a `host:port` or a URL. Only the syntax is checked; no name is resolved. */
import { isIP } from 'node:net';

/** What is wrong with a value. `message` is printed after the value, as in `"node1" has no port`. */
export interface ValueProblem {
  readonly message: string;
  readonly hint?: string;
}

export function bindHostProblem(host: string): ValueProblem | undefined {
  const message = hostProblem(host);
  if (message === undefined) return undefined;
  return { message, hint: 'Write one IP address or host name, such as 127.0.0.1, or 0.0.0.0 for all interfaces' };
}

/** Checks an address that this node connects to, or advertises to others. */
export function hostPortProblem(address: string): ValueProblem | undefined {
  const colon = address.lastIndexOf(':');
  const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
  const message =
    (address.includes(',') ? LIST_PROBLEM : undefined) ??
    (address.includes('://') ? hostProblem(address) : undefined) ??
    (colon < 0 || /[:\]]$/.test(address) ? 'has no port' : undefined) ??
    hostProblem(host) ??
    portProblem(address.slice(colon + 1)) ??
    (/^[0.:]+$/.test(host) ? 'is a wildcard address, which other machines cannot connect to' : undefined);
  if (message === undefined) return undefined;
  return { message, hint: 'Write one host:port, such as node1.example.com:9092' };
}

export function httpUrlProblem(text: string): ValueProblem | undefined {
  const message = urlProblem(text);
  return message === undefined ? undefined : { message, hint: 'Write one URL, such as https://example.com:8443' };
}

const LIST_PROBLEM = 'is a list, where one address is expected';

function urlProblem(text: string): string | undefined {
  if (!/^\s*https?:\/\//i.test(text)) return 'does not begin with http:// or https://';
  if (/^\s*https?:\/\/https?:?\/\//i.test(text)) return 'has its scheme twice';
  const [, host = '', port] = /\/\/(?:[^/?#]*@)?([^/?#]*?)(?::([^:\]/?#]+))?(?:[/?#]|$)/.exec(text.trim()) ?? [];
  if (host.includes(',')) return LIST_PROBLEM;
  const url = URL.parse(text);
  return (
    (port === undefined ? undefined : portProblem(port)) ??
    (url === null ? 'is not a valid URL' : hostProblem(url.hostname.replace(/^\[(.*)\]$/, '$1')))
  );
}

function hostProblem(host: string): string | undefined {
  if (isIP(host) !== 0) return undefined;
  if (host === '') return 'has no host';
  if (host.includes('://')) return 'has a scheme, which is not part of a host';
  if (host.includes(',')) return LIST_PROBLEM;
  if (/\s/.test(host)) return 'contains white space';
  if (/\/[0-9]+$/.test(host)) return 'is a network, not a single address';
  if (/^(\[.*\]|[^:]*):[0-9]+$/.test(host)) return 'has a port, where only a host is expected';
  if (/^\[.*\]$/.test(host)) return 'has brackets, which an IPv6 address needs only in front of a port';
  // the URL parser accepts the same short forms of IPv4 addresses as the resolver, such as 127.1
  const isName = host
    .replace(/\.$/, '')
    .split('.')
    .every((label) => /^[\p{L}\p{N}_-]{1,63}$/u.test(label));
  return isName && URL.canParse(`http://${host}`) ? undefined : 'has no valid IP address or host name';
}

function portProblem(port: string): string | undefined {
  const isValid = /^[0-9]+$/.test(port) && Number(port) >= 1 && Number(port) <= 65_535;
  return isValid ? undefined : 'has a port that is not a number from 1 to 65535';
}
