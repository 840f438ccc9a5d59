import {
  type SegmentCheckpoint,
  type SegmentOffsets,
  type SegmentRead,
  type SegmentState,
  StorageError,
} from '@robustmq/core';
import { type BuiltInWriter, registerBuiltIn, type WriteListener } from '@robustmq/core/internal/engine';
import type { Budget } from './budget.ts';
import { MemoryReader } from './memory-reader.ts';
import type { Segment } from './segment.ts';

/** Applies each append synchronously, so no append is ever in flight. */
export class MemoryWriter implements BuiltInWriter {
  static {
    registerBuiltIn(MemoryWriter);
  }

  readonly #id: string;
  readonly #segment: Segment;
  readonly #budget: Budget;
  readonly #maxSegmentBytes: number;
  readonly #reader: MemoryReader;
  #fenced: StorageError | undefined;

  constructor(id: string, segment: Segment, budget: Budget, maxSegmentBytes: number) {
    this.#id = id;
    this.#segment = segment;
    this.#budget = budget;
    this.#maxSegmentBytes = maxSegmentBytes;
    this.#reader = new MemoryReader(segment);
  }

  /** Stops this writer because another epoch has taken over the segment or the segment was deleted. */
  fence(error: StorageError): void {
    this.#fenced ??= error;
    this.#budget.rejectWaiters(error, this);
  }

  async append(batches: readonly Uint8Array[], options: { readonly base: number }): Promise<{ readonly next: number }> {
    return { next: this.#put(batches, options.base) };
  }

  submit(batches: readonly Uint8Array[], base: number, listener: WriteListener): void {
    let next: number;
    try {
      next = this.#put(batches, base);
    } catch (error) {
      listener.failed(error);
      return;
    }
    listener.written(next);
  }

  /** @returns the new end */
  #put(batches: readonly Uint8Array[], base: number): number {
    const segment = this.#segment;
    if (this.#fenced !== undefined) throw this.#fenced;
    if (segment.sealed) throw new StorageError('SEGMENT_SEALED', 'The segment is sealed', { where: this.#id });
    if (base !== segment.end)
      throw new StorageError('OFFSET_MISMATCH', `Expected offset ${segment.end}`, { where: this.#id });
    const bytes = sizeOf(batches);
    // an empty segment accepts any size, or a large append would roll segments forever
    if (segment.bytes > 0 && segment.bytes + bytes > this.#maxSegmentBytes)
      throw new StorageError(
        'SEGMENT_MUST_ROLL',
        `The segment has reached its limit of ${this.#maxSegmentBytes} bytes`,
        {
          where: this.#id,
        },
      );
    if (!this.#budget.hasCapacity(bytes)) throw this.#budget.full(this.#id);
    for (const batch of batches) segment.put(batch);
    return segment.end;
  }

  ready(bytes: number): Promise<void> | undefined {
    if (this.#fenced !== undefined) return Promise.reject(this.#fenced);
    return this.#budget.hasCapacity(bytes) ? undefined : this.#budget.waitFor(bytes, this);
  }

  async flush(): Promise<void> {}

  async checkpoint(checkpoint: SegmentCheckpoint): Promise<void> {
    if (this.#fenced !== undefined) throw this.#fenced;
    const { length } = checkpoint.state;
    if (!this.#budget.hasCapacity(length)) throw this.#budget.full(this.#id);
    this.#segment.setCheckpoint(checkpoint);
  }

  async seal(): Promise<{ readonly end: number }> {
    if (this.#fenced !== undefined) throw this.#fenced;
    this.#segment.sealed = true;
    this.#segment.setCheckpoint(undefined);
    this.#budget.rejectWaiters(new StorageError('SEGMENT_SEALED', 'The segment is sealed', { where: this.#id }), this);
    return { end: this.#segment.end };
  }

  offsets(): SegmentOffsets {
    return this.#reader.offsets();
  }

  state(): Promise<SegmentState> {
    return this.#reader.state();
  }

  read(from: number, options: { readonly maxBytes: number }): Promise<SegmentRead> {
    return this.#reader.read(from, options);
  }

  readRecent(from: number, maxBytes: number): SegmentRead | undefined {
    const segment = this.#segment;
    const read = segment.dropped ? undefined : segment.read(from, maxBytes);
    // the rest is in the next slab, and may fit too
    return read?.next === segment.end ? read : undefined;
  }

  offsetForTimestamp(timestamp: number): Promise<number | undefined> {
    return this.#reader.offsetForTimestamp(timestamp);
  }

  async close(): Promise<void> {
    this.#budget.rejectWaiters(new StorageError('CLOSED', 'The writer is closed', { where: this.#id }), this);
  }
}

function sizeOf(batches: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const batch of batches) bytes += batch.length;
  return bytes;
}
