import type { QueueName } from './generate.ts';

/**
 * Each value in what a client saw, by its path. Leaves out clock times, and what
 * docs/reference/protocols/differences.md lists.
 */
export function observe(seen: object, queue: QueueName): [string, string][] {
  return leavesOf(seen, '').flatMap(([path, value]): [string, string][] => {
    if (path.startsWith('.message_annotations.x-death.')) return [];
    if (/death.*time/.test(path)) return [[path, 'a time']];
    if (path === '.deliveryMode' && value === 1) return [];
    if (queue === 'dead' && /^\.(ttl|headers\.CC|message_annotations\.x-cc)/.test(path)) return [];
    if (path === '.delivery_count' && queue !== 'quorum') return [];
    // rhea decodes one of the encodings of true as 1
    return [[path, JSON.stringify(value === true ? 1 : value)]];
  });
}

function leavesOf(value: unknown, path: string): [string, unknown][] {
  if (value === undefined) return [];
  if (Buffer.isBuffer(value)) return [[path, `0x${value.toString('hex')}`]];
  if (typeof value !== 'object' || value === null || value instanceof Date) return [[path, value]];
  return Object.entries(value).flatMap(([key, each]) => leavesOf(each, `${path}.${key}`));
}
