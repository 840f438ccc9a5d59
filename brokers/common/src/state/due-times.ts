interface HeapEntry<Key> {
  readonly key: Key;
  at: number;
  /** Position in the heap. */
  index: number;
}

/**
 * A priority queue of keys by due time, for state machines with many timers: group members, sessions, delayed messages.
 * Updates take O(log n).
 */
export class DueTimes<Key> {
  readonly #byKey = new Map<Key, HeapEntry<Key>>();
  /** A binary min-heap ordered by due time. */
  readonly #heap: HeapEntry<Key>[] = [];

  get size(): number {
    return this.#heap.length;
  }

  /** The earliest due time, or Infinity if there is none. A state machine's `due` can return this value unchanged. */
  get next(): number {
    return this.#heap[0]?.at ?? Number.POSITIVE_INFINITY;
  }

  get(key: Key): number | undefined {
    return this.#byKey.get(key)?.at;
  }

  set(key: Key, at: number): void {
    let due = this.#byKey.get(key);
    if (due === undefined) {
      due = { key, at, index: this.#heap.length };
      this.#byKey.set(key, due);
      this.#heap.push(due);
    }
    due.at = at;
    this.#sift(due);
  }

  delete(key: Key): void {
    const due = this.#byKey.get(key);
    if (due === undefined) return;
    this.#byKey.delete(key);
    const last = this.#heap.pop();
    if (last === undefined || last === due) return;
    this.#put(last, due.index);
    this.#sift(last);
  }

  /** Removes and returns the earliest key, if it is due by `now`. */
  take(now: number): Key | undefined {
    const first = this.#heap[0];
    if (first === undefined || first.at > now) return undefined;
    this.delete(first.key);
    return first.key;
  }

  #sift(due: HeapEntry<Key>): void {
    for (let above = this.#parent(due); above !== undefined && above.at > due.at; above = this.#parent(due))
      this.#swap(due, above);
    for (let below = this.#earlierChild(due); below !== undefined && below.at < due.at; below = this.#earlierChild(due))
      this.#swap(due, below);
  }

  #parent({ index }: HeapEntry<Key>): HeapEntry<Key> | undefined {
    return index === 0 ? undefined : this.#heap[(index - 1) >> 1];
  }

  /** The child that is due first. */
  #earlierChild({ index }: HeapEntry<Key>): HeapEntry<Key> | undefined {
    const left = this.#heap[2 * index + 1];
    const right = this.#heap[2 * index + 2];
    return left !== undefined && right !== undefined && right.at < left.at ? right : left;
  }

  #swap(one: HeapEntry<Key>, other: HeapEntry<Key>): void {
    const { index } = one;
    this.#put(one, other.index);
    this.#put(other, index);
  }

  #put(due: HeapEntry<Key>, index: number): void {
    this.#heap[index] = due;
    due.index = index;
  }
}
