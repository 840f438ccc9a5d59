import {
  headerDigest,
  type SegmentCheckpoint,
  type SegmentOffsets,
  type SegmentRead,
  StorageError,
} from '@robustmq/core';
import { peekHeader } from '@robustmq/core/internal/batch';
import type { Budget } from './budget.ts';
import { lastIndexWhere, Slab } from './slab.ts';

/**
 * Slab sizes start here and double, so a segment with one small record stays small and a busy segment needs few slabs.
 */
export const FIRST_SLAB_BYTES = 4096;
export const SLAB_BYTES: number = 1024 * 1024;
/** A batch of at least this size gets its own slab, so that no slab is left with much unused space. */
const LARGE_BATCH_BYTES = SLAB_BYTES / 4;

const EMPTY = new Uint8Array(0);

/** The batches of one segment. Knows nothing of ids, epochs or writers. */
export class Segment {
  readonly base: number;
  readonly state: Uint8Array;
  readonly #budget: Budget;
  #slabs: Slab[] = [];
  /** The largest timestamp up to and including each slab. */
  #maxTimestamps: number[] = [];
  /** Total size of the batches. */
  bytes = 0;
  /** CRC32C over the headers. */
  digest = 0;
  end: number;
  sealed = false;
  dropped = false;
  checkpoint: SegmentCheckpoint | undefined;

  constructor(base: number, state: Uint8Array, budget: Budget) {
    this.base = base;
    this.end = base;
    this.state = state.length === 0 ? EMPTY : new Uint8Array(state);
    this.#budget = budget;
    budget.allocate(this.state.length);
  }

  /** Adds one whole batch. The caller has already checked the budget. */
  put(batch: Uint8Array): void {
    const header = peekHeader(batch);
    const slab = this.#slabFor(batch.length, header.baseOffset);
    slab.put(batch, header);
    this.bytes += batch.length;
    this.end = slab.next;
    const last = this.#slabs.length - 1;
    this.#maxTimestamps[last] = Math.max(this.#maxTimestamps[last - 1] ?? slab.maxTimestamp, slab.maxTimestamp);
  }

  /** Adds a batch and updates the digest, which an ingest returns as its result. */
  putAndDigest(batch: Uint8Array): void {
    this.digest = headerDigest(this.digest, batch);
    this.put(batch);
  }

  offsets(): SegmentOffsets {
    return { base: this.base, committed: this.end, end: this.end, sealed: this.sealed };
  }

  read(from: number, maxBytes: number): SegmentRead {
    this.throwIfDropped();
    const slab = this.#slabs[lastIndexWhere(this.#slabs, ({ next }) => next <= from) + 1];
    return slab === undefined ? { bytes: EMPTY, next: this.end } : slab.read(from, maxBytes);
  }

  offsetForTimestamp(timestamp: number): number | undefined {
    this.throwIfDropped();
    const index = lastIndexWhere(this.#maxTimestamps, (max) => max < timestamp);
    return this.#slabs[index + 1]?.offsetForTimestamp(timestamp);
  }

  /** Replaces the stored checkpoint with a copy of `checkpoint`, or clears it. */
  setCheckpoint(checkpoint: SegmentCheckpoint | undefined): void {
    const before = this.checkpoint?.state.length ?? 0;
    this.checkpoint = checkpoint && { at: checkpoint.at, state: new Uint8Array(checkpoint.state) };
    this.#budget.allocate(checkpoint?.state.length ?? 0);
    this.#budget.release(before);
  }

  drop(): void {
    if (this.dropped) return;
    this.dropped = true;
    this.setCheckpoint(undefined);
    this.#budget.release(this.state.length + this.#slabs.reduce((sum, slab) => sum + slab.bytes.length, 0));
    this.#slabs = [];
    this.#maxTimestamps = [];
  }

  throwIfDropped(): void {
    if (this.dropped) throw new StorageError('SEGMENT_UNKNOWN', 'The segment has been deleted');
  }

  #slabFor(bytes: number, base: number): Slab {
    const last = this.#slabs.at(-1);
    if (last !== undefined && last.free >= bytes) return last;
    const doubled = last === undefined ? FIRST_SLAB_BYTES : Math.min(2 * last.bytes.length, SLAB_BYTES);
    const slab = new Slab(bytes >= LARGE_BATCH_BYTES ? bytes : Math.max(doubled, bytes), base);
    this.#budget.allocate(slab.bytes.length);
    this.#slabs.push(slab);
    return slab;
  }
}
