import assert from 'node:assert/strict';
import type { Change, Condition, Entry, KeyRange, KeyValueStore, StoreLimits } from '../src/index.ts';

/** A sorted array. Each call takes effect at once, and closing keeps the entries. */
export class MemoryStore implements KeyValueStore {
  readonly entries: (readonly [Buffer, Buffer])[] = [];
  isFull = false;
  limits: StoreLimits;

  constructor(limits: StoreLimits = {}) {
    this.limits = limits;
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    return this.#find(key);
  }

  async range({ gte, lt, limit }: KeyRange): Promise<Entry[]> {
    const from = this.#seek(gte);
    return this.entries.slice(from, Math.min(from + limit, this.#seek(lt)));
  }

  async batch(changes: readonly Change[], condition?: Condition): Promise<boolean> {
    this.checkLimits(changes);
    if (condition && this.#find(condition.key)?.toString('hex') !== condition.value?.toString('hex')) return false;
    for (const change of changes) {
      const added = change.type === 'put' ? [[change.key, change.value] as const] : [];
      this.entries.splice(this.#seek(change.key), this.#find(change.key) === undefined ? 0 : 1, ...added);
    }
    return true;
  }

  async close(): Promise<void> {}

  checkLimits(changes: readonly Change[]): void {
    const { maxValueBytes = Infinity, maxBatchChanges = Infinity, maxBatchBytes = Infinity } = this.limits;
    const values = changes.flatMap((each) => (each.type === 'put' ? [each.value] : []));
    const bytes = [...values, ...changes.map(({ key }) => key)].reduce((sum, { length }) => sum + length, 0);
    assert.ok(changes.length <= maxBatchChanges && bytes <= maxBatchBytes, 'the batch is too large');
    for (const { length } of values) assert.ok(length <= maxValueBytes, 'a value is too large');
  }

  #find(key: Buffer): Buffer | undefined {
    const entry = this.entries[this.#seek(key)];
    return entry?.[0].equals(key) ? entry[1] : undefined;
  }

  #seek(key: Buffer): number {
    let [low, high] = [0, this.entries.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.entries[middle]?.[0].compare(key) === -1) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
