/** The map is renewed after this many insertions beyond a multiple of its size, which keeps their cost constant. */
const SPARE_INSERTIONS = 256;
const INSERTIONS_PER_ENTRY = 8;

/**
 * A map for entries that come and go quickly. Once a `Map` is in V8's old generation, every table that it is rehashed
 * into is allocated there, and keeps its values until a full garbage collection. This one moves to a young `Map` from
 * time to time. Do not call `set` while iterating.
 */
export class InFlightMap<Key, Value> {
  #map = new Map<Key, Value>();
  #insertions = 0;

  get size(): number {
    return this.#map.size;
  }

  has(key: Key): boolean {
    return this.#map.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#map.get(key);
  }

  set(key: Key, value: Value): void {
    if (++this.#insertions > SPARE_INSERTIONS + INSERTIONS_PER_ENTRY * this.#map.size) {
      this.#map = new Map(this.#map);
      this.#insertions = 0;
    }
    this.#map.set(key, value);
  }

  delete(key: Key): boolean {
    return this.#map.delete(key);
  }

  clear(): void {
    this.#map.clear();
  }

  keys(): MapIterator<Key> {
    return this.#map.keys();
  }

  values(): MapIterator<Value> {
    return this.#map.values();
  }
}
