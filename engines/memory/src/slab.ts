import { type BatchHeader, countWhile, nextOffset, readHeader } from '@robustmq/core';

/** The index has one entry per this many bytes. Batches in between are found by walking their headers. */
const INDEX_EVERY_BYTES = 4096;

/**
 * Consecutive batches in one append-only buffer. Written bytes are never moved or changed, so readers get views instead
 * of copies.
 */
export class Slab {
  readonly bytes: Uint8Array;
  readonly base: number;
  /** One past the last offset. */
  next: number;
  used = 0;
  maxTimestamp: number = Number.NEGATIVE_INFINITY;
  /** A sparse, ascending index of batch offsets and positions. It always includes the first batch. */
  readonly #offsets: number[] = [];
  readonly #positions: number[] = [];
  /** The largest timestamp before each index entry. */
  readonly #maxBefore: number[] = [];

  constructor(size: number, base: number) {
    // readers only see bytes that have been written, so the buffer does not need to be zeroed
    this.bytes = Buffer.allocUnsafeSlow(size);
    this.base = base;
    this.next = base;
  }

  get free(): number {
    return this.bytes.length - this.used;
  }

  /** Copies a batch into the slab. This is the only copy on the write path. */
  put(batch: Uint8Array, header: BatchHeader): void {
    const last = this.#positions.at(-1);
    if (last === undefined || this.used - last >= INDEX_EVERY_BYTES) {
      this.#offsets.push(header.baseOffset);
      this.#positions.push(this.used);
      this.#maxBefore.push(this.maxTimestamp);
    }
    this.bytes.set(batch, this.used);
    this.used += batch.length;
    this.next = nextOffset(header);
    if (header.maxTimestamp > this.maxTimestamp) this.maxTimestamp = header.maxTimestamp;
  }

  /**
   * Returns whole batches, starting with the one that contains or follows `from`: at least one, then as many as fit in
   * `maxBytes`.
   */
  read(from: number, maxBytes: number): { bytes: Uint8Array; next: number } {
    const start = this.#walk(
      this.#positions[lastIndexWhere(this.#offsets, (offset) => offset <= from)] ?? 0,
      (header) => nextOffset(header) > from,
    );
    let next = from;
    let end = start;
    while (end < this.used) {
      const header = readHeader(this.bytes, end);
      if (end > start && end + header.bytes - start > maxBytes) break;
      end += header.bytes;
      next = nextOffset(header);
    }
    return { bytes: this.bytes.subarray(start, end), next };
  }

  /** Returns the base offset of the first batch whose maximum timestamp is at least `timestamp`. */
  offsetForTimestamp(timestamp: number): number | undefined {
    const index = lastIndexWhere(this.#maxBefore, (max) => max < timestamp);
    const at = this.#walk(this.#positions[index] ?? 0, (header) => header.maxTimestamp >= timestamp);
    return at < this.used ? readHeader(this.bytes, at).baseOffset : undefined;
  }

  #walk(from: number, found: (header: BatchHeader) => boolean): number {
    let at = from;
    while (at < this.used) {
      const header = readHeader(this.bytes, at);
      if (found(header)) return at;
      at += header.bytes;
    }
    return at;
  }
}

/** Returns the index of the last value that satisfies `below`, or -1. The values that satisfy it must come first. */
export function lastIndexWhere<T>(values: readonly T[], below: (value: T) => boolean): number {
  return countWhile(values.length, (index) => below(values[index] as T)) - 1; // index < length
}
