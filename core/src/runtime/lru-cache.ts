import { LRUCache } from 'lru-cache';

export type { LRUCache };

/**
 * A map that evicts its least recently used entry beyond `maxEntries`, and passes its value to `onEvicted`. Do
 * not pass a `ttl` to it, which would bypass the injected clock.
 */
export function lruCache<Key extends {}, Value extends {}>(
  maxEntries: number,
  onEvicted?: (value: Value) => void,
): LRUCache<Key, Value> {
  const dispose: LRUCache.Disposer<Key, Value> = (value, _key, reason) => {
    if (reason === 'evict') onEvicted?.(value);
  };
  // the option `max` would allocate room for all entries at once
  return new LRUCache({ maxSize: maxEntries, sizeCalculation: () => 1, ...(onEvicted && { dispose }) });
}
