import { type Credit, nextOffset, readHeader, type SegmentWriter, StorageError } from '@robustmq/core';
import type { Commits } from './commits.ts';
import type { Database } from './database.ts';
import { fencedError } from './draft.ts';
import { Reader } from './reader.ts';
import type { SegmentRow } from './rows.ts';

export class Writer extends Reader implements SegmentWriter {
  readonly #key: number;
  readonly #commits: Commits;
  readonly #credit: Credit;
  /** The end offset, including appends that are still in flight. */
  #dispatched: number;
  #last: Promise<unknown> = Promise.resolve();

  constructor(database: Database, row: SegmentRow, commits: Commits, credit: Credit) {
    super(database, row);
    this.#key = row.key;
    this.#commits = commits;
    this.#credit = credit;
    this.#dispatched = row.end;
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
      throw new StorageError('OFFSET_MISMATCH', `expected offset ${this.#dispatched}`, { where: this.id });
    const last = batches.at(-1) ?? new Uint8Array(0); // an append has at least one batch
    const next = nextOffset(readHeader(last));
    const bytes = batches.reduce((sum, { length }) => sum + length, 0);
    this.#dispatched = next;
    this.#credit.take(bytes);
    const written = this.#commits.submit(bytes, (draft) => draft.append(this.id, this.#key, batches, base));
    this.#last = written.catch(() => {});
    try {
      await written;
      return { next };
    } catch (error) {
      // every append queued after this one fails too, so the end offset goes back to `base`
      this.#dispatched = Math.min(this.#dispatched, base);
      throw error;
    } finally {
      this.#credit.give(bytes);
    }
  }

  ready(bytes: number): Promise<void> | undefined {
    const fenceError = this.#fenceError();
    if (fenceError !== undefined) return Promise.reject(fenceError);
    return this.#credit.wait(bytes)?.then(() => this.#throwIfFenced());
  }

  async flush(): Promise<void> {
    await this.#last;
  }

  async seal(): Promise<{ readonly end: number }> {
    this.#throwIfFenced();
    await this.#last;
    return await this.#commits.submit(0, (draft) => draft.seal(this.id, this.#key));
  }

  #throwIfFenced(): void {
    const fenceError = this.#fenceError();
    if (fenceError !== undefined) throw fenceError;
  }

  /**
   * Returns an error if this writer is fenced. This is only an early check: the order in the commit queue decides which
   * appends are fenced.
   */
  #fenceError(): StorageError | undefined {
    const row = this.database.get(this.id);
    if (row?.key !== this.#key) return fencedError(this.id, 'the segment has been deleted');
    return row.sealed ? fencedError(this.id, `epoch ${row.epoch} has sealed the segment`) : undefined;
  }
}
