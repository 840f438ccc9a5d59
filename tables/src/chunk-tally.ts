import { addSkipped } from './accounting.ts';
import type { SkipCounts } from './table-row.ts';

/** The offsets [base, end) of a batch that was read. */
export interface BatchSpan {
  readonly kind: 'visible' | 'markers' | 'aborted';
  readonly base: number;
  readonly end: number;
  readonly records: number;
}

/** Finds out from the batches' headers why offsets of one chunk did not become rows. */
export class ChunkTally {
  readonly #counts: SkipCounts;
  #visible = 0;
  /** An upper bound, since a header does not say which of its offsets compaction has removed. */
  #holes = 0;

  /** Adds to `counts`. */
  constructor(counts: SkipCounts) {
    this.#counts = counts;
  }

  /** The table has passed [from, to) of a shard. `lost` of these offsets are in gaps, and are counted elsewhere. */
  addRange(spans: readonly BatchSpan[], { from, to, lost }: Record<'from' | 'to' | 'lost', number>): void {
    let betweenBatches = to - from - lost;
    for (const { kind, base, end, records } of spans) {
      const count = Math.max(0, Math.min(end, to) - Math.max(base, from));
      betweenBatches -= count;
      if (kind === 'visible') {
        this.#visible += count;
        this.#holes += Math.min(count, end - base - records);
      } else addSkipped(this.#counts, kind, count);
    }
    addSkipped(this.#counts, 'compacted', betweenBatches);
  }

  /** `rows` were encoded from all the ranges. */
  finish(rows: number): void {
    const absent = this.#visible - rows;
    addSkipped(this.#counts, 'compacted', Math.min(absent, this.#holes));
    addSkipped(this.#counts, 'malformed', absent - this.#holes);
  }
}
