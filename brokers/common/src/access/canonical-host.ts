import { isIPv6, SocketAddress } from 'node:net';

/**
 * Normalizes an address: a listener on `::` sees IPv4 clients as `::ffff:10.0.0.1`, and Kafka's tools write `::1` as
 * `0:0:0:0:0:0:0:1`.
 */
export function canonicalHost(host: string): string {
  if (!host.includes(':') || host.includes('%') || !isIPv6(host)) return host;
  return new SocketAddress({ address: host, family: 'ipv6' }).address.replace(/^::ffff:(?=\d+\.)/, '');
}
