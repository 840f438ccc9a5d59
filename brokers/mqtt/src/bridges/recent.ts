const MAX_ENTRIES = 10_000;

/** Sets an entry of a bounded map, which forgets the entry that was set longest ago. */
export function setRecent<Value>(map: Map<string, Value>, key: string, value: Value): void {
  map.delete(key);
  map.set(key, value);
  if (map.size <= MAX_ENTRIES) return;
  const [oldest = key] = map.keys();
  map.delete(oldest);
}
