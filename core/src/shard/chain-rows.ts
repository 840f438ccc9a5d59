import { liveSegments, type SegmentRow } from '../chain/chain.ts';
import type { ShardOffsets } from '../shard.ts';
import type { ChainChange } from './chain-store.ts';

/** The in-memory chain of a shard, without the open segment. Only this class changes it, in step with Meta. */
export class ChainRows {
  readonly #state: { logStart: number };
  #live: SegmentRow[] = [];
  #deleting: SegmentRow[] = [];
  #gaps: ShardOffsets['gaps'];

  constructor(state: { logStart: number }) {
    this.#state = state;
  }

  /** The sealed and lost segments, ordered by base. They cover all offsets from the oldest segment to the open one. */
  get live(): readonly SegmentRow[] {
    return this.#live;
  }

  /** Segments that were replaced or dropped and await deletion. */
  get deleting(): readonly SegmentRow[] {
    return this.#deleting;
  }

  /** The offset ranges of lost segments, or `undefined` if there are none. */
  get gaps(): ShardOffsets['gaps'] {
    return this.#gaps;
  }

  /** Replaces the whole chain with these rows. */
  reset(rows: readonly SegmentRow[], logStart: number): void {
    this.#setLive(rows);
    this.#deleting = rows.filter((row) => row.state === 'DELETING');
    this.#state.logStart = logStart;
  }

  /** Adds the segment that has just been sealed. */
  add(row: SegmentRow): void {
    this.#live.push(row);
  }

  /** Applies a change that Meta has committed. */
  changed({ head, puts = [], deletes = [] }: ChainChange): void {
    const replaced = new Set([...puts.map((row) => row.seq), ...deletes]);
    const withoutReplaced = (rows: readonly SegmentRow[]): SegmentRow[] => rows.filter((row) => !replaced.has(row.seq));
    this.#setLive([...withoutReplaced(this.#live), ...puts]);
    this.#deleting = [...withoutReplaced(this.#deleting), ...puts.filter((row) => row.state === 'DELETING')];
    this.#state.logStart = head?.logStart ?? this.#state.logStart;
  }

  #setLive(rows: readonly SegmentRow[]): void {
    this.#live = liveSegments(rows);
    const gaps = this.#live.filter(({ state }) => state === 'LOST').map(({ base, end }) => ({ base, end }));
    this.#gaps = gaps.length > 0 ? gaps : undefined;
  }
}
