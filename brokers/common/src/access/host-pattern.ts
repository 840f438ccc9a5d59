/** The `host` of an access rule: `*`, an IP address, or a network in CIDR notation. */

import { BlockList, isIP } from 'node:net';
import { lruCache } from '@robustmq/core/internal/runtime';
import { canonicalHost } from './canonical-host.ts';

export type HostMatcher = (host: string | undefined) => boolean;

/** Results are cached because rules are evaluated for every request, and a `BlockList` parses the address each time. */
const MAX_CACHED_HOSTS = 256;
/** The bits of `::ffff:` in front of an IPv4-mapped address. */
const MAPPED_PREFIX_BITS = 96;

export function isHostPattern(pattern: string): boolean {
  return pattern === '*' || isIP(pattern) !== 0 || networkOf(pattern) !== undefined;
}

/** A host that is neither an address nor a network is compared literally. */
export function hostMatcher(pattern: string): HostMatcher {
  if (pattern === '*') return () => true;
  const network = networkOf(pattern);
  if (network === undefined) {
    const canonical = canonicalHost(pattern);
    return (host) => host === canonical || host === pattern;
  }
  const list = new BlockList();
  list.addSubnet(network.address, network.bits, network.family);
  const cache = lruCache<string, boolean>(MAX_CACHED_HOSTS);
  return (host = '') => {
    const cached = cache.get(host);
    if (cached !== undefined) return cached;
    const address = canonicalHost(host.replace(/%.*/, ''));
    // a BlockList alone would find every IPv4 client in ::/0
    const matches = familyOf(address) === network.family && list.check(address, network.family);
    cache.set(host, matches);
    return matches;
  };
}

type Family = 'ipv4' | 'ipv6';

interface Network {
  readonly address: string;
  readonly bits: number;
  readonly family: Family;
}

function networkOf(pattern: string): Network | undefined {
  const [, written = '', length] = /^([^/%]+)\/([0-9]{1,3})$/.exec(pattern) ?? [];
  const address = canonicalHost(written);
  const family = familyOf(address);
  if (family === undefined) return undefined;
  const bits = Number(length) - (family === familyOf(written) ? 0 : MAPPED_PREFIX_BITS);
  return bits >= 0 && bits <= (family === 'ipv4' ? 32 : 128) ? { address, bits, family } : undefined;
}

function familyOf(address: string): Family | undefined {
  const version = isIP(address);
  if (version === 0) return undefined;
  return version === 4 ? 'ipv4' : 'ipv6';
}
