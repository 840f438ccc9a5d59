/**
 * The index holds prefixes of record keys instead of MQTT names, so it stays valid when the mappings change. A prefix
 * may leave levels out. Its shape has a bit for each level that it includes: 0b11 for `dev/7`, 0b101 for `dev/+/7`.
 */

import type { Query, Shapes } from '@robustmq/broker-common/internal/log';
import type { NamedTopic, RuleSet, TopicMapping } from '@robustmq/broker-common/internal/mqtt';

/** Deeper prefixes are cut to this many levels. */
const MAX_DEPTH = 8;
const SLASH = 0x2f;

/**
 * Every record of the topic that matches a filter has one of these prefixes. `undefined` if any key may match.
 * @param allows a prefix whose shape it refuses ends before its first wildcard
 */
export function prefixesOf(
  mapping: TopicMapping,
  topic: NamedTopic,
  filters: Iterable<string>,
  allows: (shape: number) => boolean = () => true,
): Pick<Query, 'shapes' | 'hashes'> | undefined {
  const all = mapping.rulesOf(topic);
  const hashes: number[] = [];
  const shapes = new Set<number>();
  for (const filter of filters) {
    const reading = all.filter((rules) => rules.mayHold(topic, filter));
    if (reading.some((rules) => !rules.isNamedByKey(topic.name))) return undefined;
    const templates = [...new Set(reading.flatMap((rules) => templatesOf(rules, topic.name)))];
    for (const levels of templates.flatMap((template) => keyPrefixes(filter, template))) {
      const literal = levels
        .slice(0, MAX_DEPTH)
        .reduce((bits, level, at) => (level === '+' ? bits : bits | (1 << at)), 0);
      const shape = allows(literal) ? literal : literal & ~(literal + 1);
      if (shape === 0) return undefined;
      shapes.add(shape);
      hashPrefixes(Buffer.from(levels.join('/')), [shape], hashes);
    }
  }
  return { shapes: [...shapes], hashes: [...new Set(hashes)] };
}

/** Appends the signed 32-bit FNV-1a hash of the key's prefix in each shape for which the key has enough levels. */
export function hashPrefixes(key: Uint8Array, shapes: Shapes, hashes: number[]): void {
  for (const shape of shapes) {
    let hash = 0x811c9dc5 | 0;
    let left = shape;
    for (let at = 0; at < key.length; at++) {
      const byte = key[at] ?? 0;
      if (byte === SLASH) left >>= 1;
      if (left === 0) break;
      if (left & 1 || byte === SLASH) hash = Math.imul(hash ^ byte, 0x01000193);
    }
    if (left <= 1) hashes.push(hash);
  }
}

function templatesOf({ rules, catchAll }: RuleSet, topic: string): string[] {
  return topic === catchAll
    ? ['{key}']
    : rules.flatMap((rule) => (rule.topic === topic ? (rule.template ?? '{key}') : []));
}

/** The levels that a key may begin with, if its name matches the filter. `+` stands for any level. */
function keyPrefixes(filter: string, template: string): string[][] {
  const [before = [], after = []] = template.split('{key}').map((part) => part.split('/'));
  // these share a level with the key
  const [lead, trail] = [before.pop() ?? '', after.shift() ?? ''];
  const isOpen = filter.endsWith('#');
  const levels = filter.split('/').slice(0, isOpen ? -1 : undefined);
  if (!mayBegin(before, levels.splice(0, before.length))) return [];
  const [first = '+'] = levels;
  if (first !== '+') {
    if (!first.startsWith(lead)) return [];
    levels[0] = first.slice(lead.length);
  }
  const prefixes = isOpen ? [levels] : [];
  // the filter's last `beyond` levels match the rest of the template instead of the key
  for (let beyond = isOpen ? 0 : after.length; beyond <= after.length; beyond++) {
    const at = levels.length - 1 - beyond;
    const last = levels[at];
    if (last === undefined || !mayBegin(after, levels.slice(at + 1))) continue;
    if (last === '+') prefixes.push(levels.slice(0, at));
    else if (last.endsWith(trail)) prefixes.push([...levels.slice(0, at), last.slice(0, last.length - trail.length)]);
  }
  return prefixes;
}

function mayBegin(levels: readonly string[], pattern: readonly string[]): boolean {
  return pattern.every((level, at) => level === '+' || level === levels[at]);
}
