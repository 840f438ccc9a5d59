import { countWhile } from '@robustmq/core';

/** A waiting message: its due time, and its offset in its shard of `__later`. */
export interface DueEntry {
  readonly dueAt: number;
  readonly offset: number;
}

/** The heap is paged, because a single doubling array could leave half of its memory unused. */
const PAGE_BITS = 10;
const PAGE_SIZE = 1 << PAGE_BITS;

/** A min-heap ordered by due time, then offset. Each entry takes 16 bytes outside the garbage-collected heap. */
export class DueHeap {
  readonly #pages: Float64Array[] = [];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** The earliest due time, or Infinity if the heap is empty. */
  get next(): number {
    return this.#size === 0 ? Number.POSITIVE_INFINITY : this.#dueAt(0);
  }

  push(dueAt: number, offset: number): void {
    this.restore(dueAt, offset);
    this.#siftUp(this.#size - 1, dueAt, offset);
  }

  /** Removes and returns the first entry, if it is due by `nowMs`. */
  take(nowMs: number): DueEntry | undefined {
    return this.next <= nowMs ? this.#removeAt(0) : undefined;
  }

  /** Removes the entry with this offset by a linear scan, which takes about a millisecond per million entries. */
  remove(offset: number): DueEntry | undefined {
    for (const [index, page] of this.#pages.entries()) {
      const count = Math.min(PAGE_SIZE, this.#size - index * PAGE_SIZE);
      for (let at = 0; at < count; at++) if (page[2 * at + 1] === offset) return this.#removeAt(index * PAGE_SIZE + at);
    }
    return undefined;
  }

  /**
   * The first `limit` entries that satisfy `isAfterCursor`, in order. If an entry satisfies it, all later ones must
   * too.
   */
  first(limit: number, isAfterCursor: (due: DueEntry) => boolean): DueEntry[] {
    const found: DueEntry[] = [];
    const open = [0];
    for (let at = open.pop(); at !== undefined; at = open.pop()) {
      if (at >= this.#size) continue;
      const due = { dueAt: this.#dueAt(at), offset: this.#offset(at) };
      const last = found[limit - 1];
      if (last !== undefined && compareDue(last, due) < 0) continue;
      open.push(2 * at + 2, 2 * at + 1);
      if (!isAfterCursor(due)) continue;
      const before = countWhile(found.length, (index) => compareDue(found[index] ?? due, due) < 0);
      found.splice(before, 0, due);
      found.length = Math.min(found.length, limit);
    }
    return found;
  }

  /** Appends an entry during replay. Entries stay in offset order until {@link order} is called. */
  restore(dueAt: number, offset: number): void {
    if (this.#size === this.#pages.length * PAGE_SIZE) this.#pages.push(new Float64Array(2 * PAGE_SIZE));
    this.#put(this.#size++, dueAt, offset);
  }

  /** During replay: changes the due time of the entry at this offset, if there is one. Infinity deletes it. */
  correct(offset: number, dueAt: number): void {
    const at = countWhile(this.#size, (index) => this.#offset(index) < offset);
    if (at < this.#size && this.#offset(at) === offset) this.#put(at, dueAt, offset);
  }

  /** Ends a replay and builds the heap from the entries below the offset `end`. */
  order(end: number): void {
    let kept = 0;
    for (let at = 0; at < this.#size && this.#offset(at) < end; at++)
      if (this.#dueAt(at) !== Number.POSITIVE_INFINITY) this.#put(kept++, this.#dueAt(at), this.#offset(at));
    this.#shrinkTo(kept);
    for (let at = (kept >> 1) - 1; at >= 0; at--) this.#siftDown(at, this.#dueAt(at), this.#offset(at));
  }

  #removeAt(at: number): DueEntry {
    const removed = { dueAt: this.#dueAt(at), offset: this.#offset(at) };
    const last = this.#size - 1;
    const [dueAt, offset] = [this.#dueAt(last), this.#offset(last)];
    this.#shrinkTo(last);
    if (at === last) return removed;
    if (at > 0 && !this.#isBefore((at - 1) >> 1, dueAt, offset)) this.#siftUp(at, dueAt, offset);
    else this.#siftDown(at, dueAt, offset);
    return removed;
  }

  /** Keeps one spare page, because the size may oscillate around a page boundary. */
  #shrinkTo(size: number): void {
    this.#size = size;
    this.#pages.length = Math.min(this.#pages.length, Math.ceil(size / PAGE_SIZE) + 1);
  }

  #siftUp(from: number, dueAt: number, offset: number): void {
    let at = from;
    for (let parent = (at - 1) >> 1; at > 0 && !this.#isBefore(parent, dueAt, offset); parent = (at - 1) >> 1) {
      this.#put(at, this.#dueAt(parent), this.#offset(parent));
      at = parent;
    }
    this.#put(at, dueAt, offset);
  }

  #siftDown(from: number, dueAt: number, offset: number): void {
    let at = from;
    for (let child = 2 * at + 1; child < this.#size; child = 2 * at + 1) {
      if (child + 1 < this.#size && this.#isBefore(child + 1, this.#dueAt(child), this.#offset(child))) child++;
      if (!this.#isBefore(child, dueAt, offset)) break;
      this.#put(at, this.#dueAt(child), this.#offset(child));
      at = child;
    }
    this.#put(at, dueAt, offset);
  }

  #isBefore(at: number, dueAt: number, offset: number): boolean {
    const own = this.#dueAt(at);
    return own < dueAt || (own === dueAt && this.#offset(at) < offset);
  }

  #dueAt(at: number): number {
    return this.#pages[at >> PAGE_BITS]?.[2 * (at & (PAGE_SIZE - 1))] ?? 0;
  }

  #offset(at: number): number {
    return this.#pages[at >> PAGE_BITS]?.[2 * (at & (PAGE_SIZE - 1)) + 1] ?? 0;
  }

  #put(at: number, dueAt: number, offset: number): void {
    const page = this.#pages[at >> PAGE_BITS];
    if (page === undefined) throw new RangeError(`no page for entry ${at}`);
    page[2 * (at & (PAGE_SIZE - 1))] = dueAt;
    page[2 * (at & (PAGE_SIZE - 1)) + 1] = offset;
  }
}

export function compareDue(one: DueEntry, other: DueEntry): number {
  return one.dueAt - other.dueAt || one.offset - other.offset;
}
