/**
 * Sets an entry as the newest in a bounded map, and evicts the least recently set entry if the map is over its limit.
 */
export function lruSet<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, maxSize = 10_000): void {
  map.delete(key);
  map.set(key, value);
  const [oldest] = map.keys();
  if (map.size > maxSize && oldest !== undefined) map.delete(oldest);
}
