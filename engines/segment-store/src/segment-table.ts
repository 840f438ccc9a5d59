import type { SegmentId } from '@robustmq/core';
import type { OpenSegment } from './segment/open-segment.ts';
import type { UsedNames } from './used-names.ts';

/** All segments that still depend on the write-ahead log. */
export class SegmentTable {
  readonly #byId = new Map<SegmentId, OpenSegment>();
  readonly #byNumber = new Map<number, OpenSegment>();
  readonly #dirty = new Set<OpenSegment>();
  /** Only in a store of copies. Also has the segments that have left this table, or were never in it. */
  usedNames: UsedNames | undefined;
  nextNumber = 1;
  /** Data of an unidentified segment was lost, so a segment id that is not found may have existed. */
  suspect = false;

  get size(): number {
    return this.#byId.size;
  }

  get(id: SegmentId): OpenSegment | undefined {
    return this.#byId.get(id);
  }

  byNumber(number: number): OpenSegment | undefined {
    return this.#byNumber.get(number);
  }

  add(segment: OpenSegment): void {
    this.#byId.set(segment.id, segment);
    this.usedNames?.add(segment.id);
    // ingested segments have number 0: the WAL never refers to them by number
    if (segment.number > 0) this.#byNumber.set(segment.number, segment);
    this.nextNumber = Math.max(this.nextNumber, segment.number + 1);
  }

  remove(segment: OpenSegment): void {
    if (this.#byId.get(segment.id) === segment) this.#byId.delete(segment.id);
    if (this.#byNumber.get(segment.number) === segment) this.#byNumber.delete(segment.number);
    segment.dirty = false;
    this.#dirty.delete(segment);
  }

  all(): IterableIterator<OpenSegment> {
    return this.#byId.values();
  }

  /** Marks a segment as dirty: its files lag behind the write-ahead log. */
  touch(segment: OpenSegment): void {
    if (segment.dirty) return;
    segment.dirty = true;
    this.#dirty.add(segment);
  }

  get dirtyCount(): number {
    return this.#dirty.size;
  }

  takeDirty(): OpenSegment[] {
    const dirty = [...this.#dirty];
    for (const segment of dirty) segment.dirty = false;
    this.#dirty.clear();
    return dirty;
  }
}
