import { type Credit, type SegmentWriter, StorageError } from '@robustmq/core/engine';
import type { Database } from './database.ts';
import { Reader } from './reader.ts';
import { rowsOf } from './rows.ts';
import type { Segment } from './segment.ts';

export class Writer extends Reader implements SegmentWriter {
  readonly #segment: Segment;
  readonly #database: Database;
  readonly #credit: Credit;
  readonly #onSealed: () => void;
  /** The end offset, including appends that are still in flight. */
  #dispatched: number;
  #fenceReason: string | undefined;
  #lastAppend: Promise<unknown> = Promise.resolve();

  constructor(segment: Segment, database: Database, credit: Credit, onSealed: () => void) {
    super(segment);
    this.#segment = segment;
    this.#database = database;
    this.#credit = credit;
    this.#onSealed = onSealed;
    this.#dispatched = segment.end;
  }

  /** Stops this writer from sending any more operations. */
  fence(why: string): void {
    this.#fenceReason ??= why;
  }

  sealed(end: number): void {
    Object.assign(this.#segment, { end, last: end, sealed: true });
    this.#onSealed();
  }

  override offsets(): ReturnType<SegmentWriter['offsets']> {
    const offsets = super.offsets();
    return offsets.sealed ? offsets : { ...offsets, end: Math.max(this.#dispatched, offsets.end) };
  }

  async append(
    batches: readonly Uint8Array[],
    { base }: { readonly base: number },
  ): Promise<{ readonly next: number }> {
    this.#throwIfFenced();
    if (base !== this.#dispatched)
      throw new StorageError('OFFSET_MISMATCH', `expected offset ${this.#dispatched}`, { where: this.#segment.id });
    const rows = rowsOf(batches, base);
    const next = rows.at(-1)?.next ?? base;
    const length = batches.reduce((sum, batch) => sum + batch.length, 0);
    this.#dispatched = next;
    this.#credit.take(length);
    const written = this.#database.run({ kind: 'append', key: this.#segment.key, base, rows, at: 0, length }, batches);
    this.#lastAppend = written.catch(() => {});
    try {
      await written;
      this.#segment.end = next;
      this.#segment.last = next;
      return { next };
    } catch (error) {
      // every append queued after this one fails too, so the end offset goes back to `base`
      this.#dispatched = Math.min(this.#dispatched, base);
      throw error;
    } finally {
      this.#credit.give(length);
    }
  }

  ready(bytes: number): Promise<void> | undefined {
    if (this.#fenceReason !== undefined) return Promise.reject(this.#fencedError());
    return this.#credit.wait(bytes)?.then(() => this.#throwIfFenced());
  }

  async flush(): Promise<void> {
    await this.#lastAppend;
  }

  async seal(): Promise<{ readonly end: number }> {
    this.#throwIfFenced();
    await this.#lastAppend;
    if (!this.#segment.sealed) {
      const { end } = await this.#database.run({ kind: 'seal', key: this.#segment.key });
      this.sealed(end);
    }
    return { end: this.#segment.end };
  }

  #throwIfFenced(): void {
    if (this.#fenceReason !== undefined) throw this.#fencedError();
  }

  /** The outcome is `none`, because a rejected call never reaches the writer thread. */
  #fencedError(): StorageError {
    return new StorageError('FENCED', this.#fenceReason ?? '', { where: this.#segment.id, outcome: 'none' });
  }
}
