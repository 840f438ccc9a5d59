import { closeSync, constants, openSync, unlinkSync } from 'node:fs';
import { BLOCK_BYTES } from './direct-io.ts';
import { RING_BYTES } from './log.ts';

/** An entry of the index describes a batch: the offset after it, its position in the log, and its end in the file. */
const [END_OFFSET, POSITION, END_IN_FILE, ENTRY] = [0, 1, 2, 3];

/** A partition's file and index. Batches are numbered from 0. */
export class Partition {
  readonly writeFile: number;
  /** Reads go through the page cache. */
  readonly readFile: number;
  /** The start of the file's last block, which the next write repeats. */
  readonly lastBlock: Buffer = Buffer.alloc(BLOCK_BYTES);
  /** The next sequence, by producer. */
  readonly sequences: Map<number, number> = new Map();
  /** The fetches that wait for a batch. */
  readonly waiters: (() => void)[] = [];
  nextOffset = 0;
  /** How many batches are durable in the log. */
  committed = 0;
  /** How many batches are in the file. */
  written = 0;
  /** Whether it is listed for the next round of write-back. */
  isQueued = false;
  readonly #path: string;
  #index = new Float64Array(64 * ENTRY);
  #count = 0;

  constructor(path: string) {
    this.#path = path;
    this.writeFile = openSync(path, constants.O_WRONLY | constants.O_CREAT | constants.O_DIRECT);
    this.readFile = openSync(path, 'r');
  }

  get highWatermark(): number {
    return this.committed === 0 ? 0 : this.#index[(this.committed - 1) * ENTRY + END_OFFSET];
  }

  add(position: number, bytes: number, records: number): void {
    const at = this.#count * ENTRY;
    if (at === this.#index.length) {
      const larger = new Float64Array(2 * at);
      larger.set(this.#index);
      this.#index = larger;
    }
    this.nextOffset += records;
    this.#index[at + END_OFFSET] = this.nextOffset;
    this.#index[at + POSITION] = position;
    this.#index[at + END_IN_FILE] = this.startOf(this.#count++) + bytes;
  }

  /** In the file. */
  startOf(batch: number): number {
    return batch === 0 ? 0 : this.#index[(batch - 1) * ENTRY + END_IN_FILE];
  }

  /** In the log. */
  positionOf(batch: number): number {
    return this.#index[batch * ENTRY + POSITION];
  }

  /** The committed batch that has this offset, or else the next to be committed. */
  batchAt(offset: number): number {
    let low = 0;
    for (let high = this.committed; low < high;) {
      const middle = (low + high) >>> 1;
      if (this.#index[middle * ENTRY + END_OFFSET] > offset) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** The end of the batches from `first` that fit in `maxBytes`, and at most `limit`. */
  endWithin(first: number, limit: number, maxBytes: number): number {
    const maxEnd = this.startOf(first) + maxBytes;
    let end = first;
    while (end < limit && this.startOf(end + 1) <= maxEnd) end++;
    return end;
  }

  copy(ring: Buffer, first: number, end: number, target: Buffer, start: number): void {
    for (let batch = first, at = start; batch < end; batch++) {
      const from = this.positionOf(batch) % RING_BYTES;
      at += ring.copy(target, at, from, from + this.startOf(batch + 1) - this.startOf(batch));
    }
  }

  delete(): void {
    closeSync(this.writeFile);
    closeSync(this.readFile);
    unlinkSync(this.#path);
  }
}
