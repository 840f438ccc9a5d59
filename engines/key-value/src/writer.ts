import { type Credit, nextOffset, readHeader, type SegmentOffsets, type SegmentWriter } from '@robustmq/core';
import type { Allowance, Commits } from './commits.ts';
import { Reader } from './reader.ts';
import type { SegmentRow } from './rows.ts';
import type { StoreClient } from './store-client.ts';
import type { Lane, Table } from './table.ts';

/** What all writers of an instance share. */
export interface WritePath {
  readonly commits: Commits;
  readonly lane: Lane;
  readonly credit: Credit;
}

/** Learns that it is fenced from its next commit. Core's guard checks offsets, and stops using a failed writer. */
export class Writer extends Reader implements SegmentWriter {
  readonly #path: WritePath;
  readonly #allowance: Allowance | undefined;
  /** The end offset, including appends that are still in flight. */
  #dispatched: number;
  #last: Promise<unknown> = Promise.resolve();

  constructor(client: StoreClient, table: Table, row: SegmentRow, path: WritePath, allowance: Allowance | undefined) {
    super(client, table, row);
    this.#path = path;
    this.#allowance = allowance;
    this.#dispatched = row.end;
  }

  override offsets(): SegmentOffsets {
    return { ...super.offsets(), end: this.#dispatched };
  }

  async append(
    batches: readonly Uint8Array[],
    { base }: { readonly base: number },
  ): Promise<{ readonly next: number }> {
    const { commits, lane, credit } = this.#path;
    const next = nextOffset(readHeader(batches.at(-1) ?? new Uint8Array(0))); // an append has at least one batch
    const bytes = batches.reduce((sum, { length }) => sum + length, 0);
    this.#dispatched = next;
    credit.take(bytes);
    const needs = { id: this.row.id, bytes, isAppend: true, allowance: this.#allowance };
    const written = commits.submit(lane, needs, (draft) => draft.append(this.row, batches, base));
    this.#last = written;
    try {
      // the appends of one commit resume back to back, so no read sees an end in the middle of a chunk
      this.row = await written;
      return { next };
    } catch (error) {
      // every append queued after this one fails too
      this.#dispatched = this.row.end;
      throw error;
    } finally {
      credit.give(bytes);
    }
  }

  ready(bytes: number): Promise<void> | undefined {
    return this.#path.credit.wait(bytes);
  }

  async flush(): Promise<void> {
    await this.#last.catch(() => {});
  }

  async seal(): Promise<{ readonly end: number }> {
    const { commits, lane } = this.#path;
    this.row = await commits.submit(lane, { id: this.row.id }, (draft) => draft.seal(this.row));
    return { end: this.row.end };
  }
}
