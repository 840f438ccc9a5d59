import assert from 'node:assert';
import { constants, openSync, write, writeSync } from 'node:fs';
import { join } from 'node:path';
import { alignedBuffer, wholeBlocks } from './direct-io.ts';

export const RING_BYTES = 256 << 20;
export const LOG_BYTES = 1 << 30;
const FILE_BYTES = 64 << 20;
/** The rest of the ring is for the requests that connections have read when they pause. */
const USABLE_BYTES = RING_BYTES - FILE_BYTES;
const MAX_WRITES = 2;

/**
 * The write-ahead log: a ring in memory, which is written straight to recycled files. A position counts the bytes since
 * the start, and never wraps.
 */
export class Log {
  readonly ring: Buffer = alignedBuffer(RING_BYTES);
  /** The end of what has been appended. */
  head = 0;
  /** The end of what is on the disk. */
  durable = 0;
  /** The ring may be overwritten up to here. */
  freed = 0;
  #submitted = 0;
  #isScheduled = false;
  readonly #files: number[] = [];
  readonly #writes: { readonly end: number; isDone: boolean }[] = [];
  readonly #paused: (() => void)[] = [];
  readonly #onDurable: () => void;

  constructor(folder: string, onDurable: () => void) {
    this.#onDurable = onDurable;
    const { O_WRONLY, O_CREAT, O_DSYNC, O_DIRECT } = constants;
    for (let index = 0; index < LOG_BYTES / FILE_BYTES; index++) {
      const file = openSync(join(folder, `log-${index}`), O_WRONLY | O_CREAT | O_DSYNC | O_DIRECT);
      // a write to blocks that exist syncs no metadata
      writeSync(file, this.ring, 0, FILE_BYTES, 0);
      this.#files.push(file);
    }
  }

  get hasRoom(): boolean {
    return this.isRecent(this.freed);
  }

  isRecent(position: number): boolean {
    return this.head - position < USABLE_BYTES;
  }

  onRoom(resume: () => void): void {
    this.#paused.push(resume);
  }

  /** The bytes are contiguous in the ring, and the caller may change them at once. @returns their position */
  append(source: Buffer, start: number, end: number): number {
    const leftInFile = FILE_BYTES - (this.head % FILE_BYTES);
    const position = end - start > leftInFile ? this.head + leftInFile : this.head;
    this.head = position + end - start;
    assert(this.head - this.freed <= RING_BYTES, 'the ring would overwrite batches that are not in their files');
    source.copy(this.ring, position % RING_BYTES, start, end);
    if (!this.#isScheduled) setImmediate(this.#submit);
    this.#isScheduled = true;
    return position;
  }

  free(end: number): void {
    this.freed = end;
    for (const resume of this.#paused.splice(0)) resume();
  }

  readonly #submit = (): void => {
    this.#isScheduled = false;
    while (this.#writes.length < MAX_WRITES && this.#submitted < this.head) {
      this.head = wholeBlocks(this.head);
      const start = this.#submitted;
      const inFile = start % FILE_BYTES;
      const pending = { end: Math.min(this.head, start - inFile + FILE_BYTES), isDone: false };
      const file = this.#files[Math.floor((start % LOG_BYTES) / FILE_BYTES)];
      this.#submitted = pending.end;
      this.#writes.push(pending);
      write(file, this.ring, start % RING_BYTES, pending.end - start, inFile, (error, bytes) => {
        assert.ifError(error);
        assert(bytes === pending.end - start, 'the disk is full');
        pending.isDone = true;
        for (; this.#writes[0]?.isDone; this.#writes.shift()) this.durable = this.#writes[0].end;
        this.#submit();
        this.#onDurable();
      });
    }
  };
}
