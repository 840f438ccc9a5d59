import type { Shard } from '@robustmq/core';
import type { GroupProgress } from './group-progress.ts';
import { type OffsetRange, OffsetRanges } from './offset-ranges.ts';

interface Place {
  readonly shard: Shard;
  readonly offset: number;
}

/** The offsets that a shared subscription has already given to members, on this node or on earlier hosts. */
export class GroupHistory {
  /** Excludes the current pass over the log. */
  #delivered = new OffsetRanges();
  /** Where the current pass began. Undefined until the subscription is active. */
  #passStart: ((shard: Shard) => number) | undefined;
  /** By receipt: the messages of members that have not followed the group to this node yet. */
  readonly #unclaimed = new Map<string, readonly Place[]>();

  get unclaimed(): Place[] {
    return [...this.#unclaimed.values()].flat();
  }

  /** The first offset from this one on that no earlier pass has delivered. */
  skip(shard: Shard, offset: number): number {
    return this.#delivered.skip(shard, offset);
  }

  /** What earlier passes have delivered of a shard. */
  deliveredIn(shard: Shard): readonly OffsetRange[] {
    return this.#delivered.of(shard);
  }

  /** `reached`: where the previous pass ended. */
  beginPass(start: (shard: Shard) => number, reached: ReadonlyMap<Shard, number>): void {
    this.#delivered = this.#upTo(reached);
    this.#passStart = start;
  }

  /** Adds the progress of earlier hosts. Held messages below a member's `positions` have been acknowledged since. */
  restore({ consumed, holders }: GroupProgress, positions: ReadonlyMap<Shard, number>): void {
    const delivered = this.#delivered.with(consumed);
    const isOpen = ({ shard, offset }: Place): boolean =>
      offset >= (positions.get(shard) ?? 0) && !delivered.has(shard, offset);
    for (const { receipt, held } of holders) this.#unclaimed.set(receipt, held.flatMap(placesIn).filter(isOpen));
    this.#delivered = delivered.with(this.unclaimed.map(rangeOf));
  }

  /** The member has arrived, and now reports its unacknowledged messages itself. */
  claim(receipt: string): void {
    this.#unclaimed.delete(receipt);
  }

  /** Stops waiting for members. @returns their messages */
  takeUnclaimed(): Place[] {
    const { unclaimed } = this;
    this.#unclaimed.clear();
    return unclaimed;
  }

  /** `open`: all unacknowledged messages. `holders`: those of connected members, by receipt. */
  progress(
    reached: ReadonlyMap<Shard, number>,
    open: readonly Place[],
    holders: ReadonlyMap<string, readonly Place[]>,
  ): GroupProgress {
    return {
      consumed: this.#upTo(reached)
        .without([...open, ...this.unclaimed])
        .list(),
      holders: [...new Map([...this.#unclaimed, ...holders])].map(([receipt, held]) => ({
        receipt,
        held: held.map(rangeOf),
      })),
    };
  }

  #upTo(reached: ReadonlyMap<Shard, number>): OffsetRanges {
    return this.#delivered.with(
      [...reached].map(([shard, to]) => ({ shard, from: this.#passStart?.(shard) ?? to, to })),
    );
  }
}

function placesIn({ shard, from, to }: OffsetRange): Place[] {
  return Array.from({ length: to - from }, (_, at) => ({ shard, offset: from + at }));
}

function rangeOf({ shard, offset }: Place): OffsetRange {
  return { shard, from: offset, to: offset + 1 };
}
