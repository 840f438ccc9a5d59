import { MAX_SKIPPED_RANGES, type OffsetRange, OffsetRanges } from '@robustmq/broker-common/internal/queue';

/**
 * The offsets of one shard that a subscriber has passed over because their records were removed. An undo may bring them
 * back, and `replays.ts` then delivers them.
 */
export class SkippedMessages {
  readonly ranges: OffsetRanges = new OffsetRanges();
  /** The first offset of each filter that is not owed all ranges, because it was subscribed later. */
  readonly since: Map<string, number> = new Map();
  /** Set while a range is being delivered. */
  replay: { pump(): void; stop(): void } | undefined;

  add(ranges: readonly OffsetRange[], since: Iterable<readonly [filter: string, offset: number]> = []): void {
    for (const range of ranges) this.ranges.add(...range);
    this.ranges.coarsen(MAX_SKIPPED_RANGES);
    for (const [filter, offset] of since) this.since.set(filter, Math.max(offset, this.since.get(filter) ?? 0));
  }

  /** Makes a new subscription start after all that has been skipped so far. */
  exclude(filter: string): void {
    this.since.set(filter, this.ranges.within().at(-1)?.[1] ?? 0);
  }
}
