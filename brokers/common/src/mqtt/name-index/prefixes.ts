/**
 * The index holds prefixes of record keys instead of MQTT names, so it stays valid when the mappings change. The depth
 * of a prefix is its number of levels. In a set of depths, bit `depth` stands for that depth.
 */
import { hasWildcard } from '../../topics/mqtt-names.ts';
import type { TopicMapping } from '../mapping/mapping.ts';

/** Deeper prefixes are cut to this many levels. */
const MAX_DEPTH = 8;
const SLASH = 0x2f;

export interface Prefixes {
  readonly depths: number;
  readonly hashes: readonly number[];
}

/** Every record of the topic that matches a filter has one of these prefixes. `undefined` if any key may match. */
export function prefixesOf(mapping: TopicMapping, topic: string, filters: Iterable<string>): Prefixes | undefined {
  const templates = mapping.rules.flatMap((rule) => (rule.topic === topic ? (rule.template ?? '{key}') : []));
  if (topic === mapping.catchAll) templates.push('{key}');
  if (templates.length === 0) return undefined; // all records have the topic's name
  const hashes: number[] = [];
  let depths = 0;
  for (const filter of filters) {
    if (!mapping.mayHold({ name: topic, internal: false }, filter)) continue;
    for (const template of templates) {
      const prefixes = keyPrefixes(filter, template);
      if (prefixes === undefined) return undefined;
      for (const prefix of prefixes) {
        const bit = 1 << prefix.split('/', MAX_DEPTH).length;
        depths |= bit;
        hashPrefixes(Buffer.from(prefix), bit, hashes);
      }
    }
  }
  return { depths, hashes: [...new Set(hashes)] };
}

/** Appends the signed 32-bit FNV-1a hash of the key's prefix at each of the depths that the key reaches. */
export function hashPrefixes(key: Uint8Array, depths: number, hashes: number[]): void {
  let hash = 0x811c9dc5 | 0;
  let left = depths >> 1;
  for (let at = 0; at < key.length && left > 0; at++) {
    const byte = key[at] ?? 0;
    if (byte === SLASH) {
      if (left & 1) hashes.push(hash);
      left >>= 1;
    }
    hash = Math.imul(hash ^ byte, 0x01000193);
  }
  if (left & 1) hashes.push(hash);
}

function keyPrefixes(filter: string, template: string): string[] | undefined {
  const levels = filter.split('/');
  const wildcardAt = levels.findIndex(hasWildcard);
  if (wildcardAt === 0) return undefined;
  const literal = wildcardAt < 0 ? filter : levels.slice(0, wildcardAt).join('/');
  const [before = '', after = ''] = template.split('{key}');
  if (!literal.startsWith(before)) return before.startsWith(literal) ? undefined : [];
  const rest = literal.slice(before.length);
  const prefixes = [rest];
  // the literal levels may reach beyond the key, into the rest of the template
  for (let length = 1; length <= after.length; length++)
    if (rest.endsWith(after.slice(0, length))) prefixes.push(rest.slice(0, -length));
  return prefixes;
}
