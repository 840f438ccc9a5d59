/**
 * A map for large values that come and go quickly. A `Map` that is rehashed leaves its values in the old table, and
 * links that to the new one. Once one table is in V8's old generation, all later ones and their values follow, and wait
 * for a full garbage collection. Here, a table holds only boxes, which are emptied.
 */
export class InFlightMap<Key, Value> {
  readonly #boxes = new Map<Key, { value: Value | undefined }>();

  get size(): number {
    return this.#boxes.size;
  }

  has(key: Key): boolean {
    return this.#boxes.has(key);
  }

  get(key: Key): Value | undefined {
    return this.#boxes.get(key)?.value;
  }

  set(key: Key, value: Value): void {
    const box = this.#boxes.get(key);
    if (box === undefined) this.#boxes.set(key, { value });
    else box.value = value;
  }

  delete(key: Key): boolean {
    const box = this.#boxes.get(key);
    if (box === undefined) return false;
    box.value = undefined;
    return this.#boxes.delete(key);
  }

  clear(): void {
    for (const box of this.#boxes.values()) box.value = undefined;
    this.#boxes.clear();
  }

  keys(): MapIterator<Key> {
    return this.#boxes.keys();
  }

  *values(): Generator<Value> {
    // only the box of a deleted key is empty
    for (const { value } of this.#boxes.values()) yield value as Value;
  }
}
