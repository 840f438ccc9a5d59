import { describeError, type EngineContext, type MaintainOptions } from '@robustmq/core';
import type { Commits } from './commits.ts';
import {
  type Contents,
  chunkBound,
  chunksPerPage,
  decodeMarker,
  keyOfMarker,
  MAX_PAGE_ROWS,
  type MarkerRow,
  markerKey,
  rangeOf,
  stateKey,
} from './rows.ts';
import type { StoreClient } from './store-client.ts';
import type { Table } from './table.ts';

/** The calls that one removal is charged. A store without `clear` needs more for a large segment. */
const REMOVAL_REQUESTS = 5;

/** Removes the rows of deleted segments and failed copies. The marker goes last, so unfinished work is found again. */
export class Sweeper {
  /** The attempts that this process is copying. */
  readonly copying: Set<string> = new Set();
  readonly #ctx: EngineContext;
  readonly #client: StoreClient;
  readonly #table: Table;
  readonly #commits: Commits;
  readonly #closing = new AbortController();
  #last: Promise<unknown> = Promise.resolve();
  #failures = 0;

  constructor(ctx: EngineContext, client: StoreClient, table: Table, commits: Commits) {
    this.#ctx = ctx;
    this.#client = client;
    this.#table = table;
    this.#commits = commits;
  }

  /** Removes one key at a time, which bounds memory. Never rejects. */
  async remove(key: number, marker: MarkerRow): Promise<void> {
    const { signal } = this.#closing;
    const failures = this.#failures;
    this.#last = this.#last
      // after a failure, those that were waiting do not each wait for their own timeout
      .then(() => (failures === this.#failures ? this.#remove(key, marker, signal) : undefined))
      .catch((error) => {
        this.#failures++;
        if (!signal.aborted)
          this.#ctx.logger.warn({ error: describeError(error) }, 'unused rows will be removed later');
      });
    await this.#last;
  }

  /** Removes all chunks, or those that lie wholly below `offset`. */
  async removeChunks({ key, maxChunkBytes }: Contents, offset?: number): Promise<void> {
    const bounds = offset === undefined ? rangeOf('b', key) : { gte: chunkBound(key, 0), lt: chunkBound(key, offset) };
    await this.#client.clear(bounds, chunksPerPage(maxChunkBytes), this.#closing.signal);
  }

  /** Removes what an interrupted commit has staged behind a sealed segment. If that fails, it goes with the segment. */
  async removeUncommitted({ key, last }: Contents): Promise<void> {
    const { maxBatchChanges, maxBatchBytes, maxValueBytes } = this.#client.limits;
    if (!Number.isFinite(Math.min(maxBatchChanges, maxBatchBytes))) return;
    const bounds = { gte: chunkBound(key, last), lt: rangeOf('b', key).lt };
    await this.#client.clear(bounds, Math.max(1, chunksPerPage(maxValueBytes)), this.#closing.signal).catch(() => {});
  }

  async removeLeftovers({ requestBudget, signal }: MaintainOptions): Promise<void> {
    let left = requestBudget;
    if (left <= 0) return;
    for await (const page of this.#client.pages(rangeOf('d')))
      for (const [key, value] of page) {
        if (signal.aborted) return;
        const marker = decodeMarker(key, value);
        if (!(await this.#isUnused(marker))) continue;
        await this.#remove(keyOfMarker(key), marker, signal);
        left -= REMOVAL_REQUESTS;
        if (left <= 0) return;
      }
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#last;
  }

  async #isUnused({ copy }: MarkerRow): Promise<boolean> {
    if (copy === undefined) return true;
    if (this.#table.laneOf(copy.node) === this.#table.laneOf(this.#ctx.node)) return !this.copying.has(copy.attempt);
    return await this.#ctx.isGone(copy.node);
  }

  async #remove(key: number, { copy, maxChunkBytes }: MarkerRow, signal: AbortSignal): Promise<void> {
    if (copy !== undefined) {
      // the first commit fences a late part, and the second a late publication
      await this.#commits.submit(this.#table.laneOf(copy.node), {}, () => {});
      if (!(await this.#commits.submit(this.#table.catalog, { marker: key }, (draft) => draft.abandonCopy(key))))
        return;
    }
    // these need no condition, because the key is never used again
    await this.#client.clear(rangeOf('b', key), chunksPerPage(maxChunkBytes), signal);
    await this.#client.clear(rangeOf('t', key), MAX_PAGE_ROWS, signal);
    await this.#client.batch([
      { type: 'del', key: markerKey(key) },
      { type: 'del', key: stateKey(key) },
    ]);
  }
}
