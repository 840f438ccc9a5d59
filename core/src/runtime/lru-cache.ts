import { LRUCache } from 'lru-cache';

export type { LRUCache };

/**
 * A map that evicts its least recently used entry beyond `maxEntries`. Do not pass a `ttl` to it, which would bypass
 * the injected clock.
 */
export function lruCache<Key extends {}, Value extends {}>(maxEntries: number): LRUCache<Key, Value> {
  // the option `max` would allocate room for all entries at once
  return new LRUCache({ maxSize: maxEntries, sizeCalculation: () => 1 });
}
