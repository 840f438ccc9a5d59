/** Finds the offsets in a backlog that have no message, such as markers and aborted records. */
import { batchesIn } from '@robustmq/broker-common';
import { readSkippingTrimmed } from '@robustmq/broker-common/internal';
import { lagFrom, nextOffset, type Shard, type ShardOffsets } from '@robustmq/core';

/** Only the beginning of a longer backlog is examined. */
const MAX_OFFSETS = 100_000;
const MAX_RANGES = 10_000;
/** One sample reads up to 1 MiB of a backlog, and the next one continues. */
const READ_BYTES = 262_144;
const READS_PER_SCAN = 4;

export interface HiddenOffsets {
  /** The part of the log that was examined. */
  readonly from: number;
  readonly to: number;
  readonly ranges: readonly (readonly [base: number, end: number])[];
}

export async function findHidden(
  shard: Shard,
  position: number,
  { logStart, lastStable }: ShardOffsets,
  earlier: HiddenOffsets | undefined,
): Promise<HiddenOffsets> {
  const from = Math.max(position, logStart);
  const known = earlier !== undefined && earlier.from <= from ? earlier : undefined;
  const ranges = known?.ranges.filter(([, end]) => end > from) ?? [];
  const limit = Math.min(lastStable, from + MAX_OFFSETS);
  let to = Math.max(from, known?.to ?? from);
  for (let reads = 0; reads < READS_PER_SCAN && to < limit && ranges.length < MAX_RANGES; reads++) {
    const read = await readSkippingTrimmed(shard, to, { maxBytes: READ_BYTES, isolation: 'stable' });
    for (const { header } of batchesIn(read, to)) {
      if (header.baseOffset > to) ranges.push([to, header.baseOffset]);
      to = nextOffset(header);
    }
    if (read.next > to) ranges.push([to, read.next]);
    to = Math.max(to, read.next);
  }
  return { from, to, ranges };
}

/** How many of the offsets that `lagFrom` counts are hidden. */
export function countHidden(hidden: HiddenOffsets | undefined, from: number, offsets: ShardOffsets): number {
  const lagAt = (offset: number): number => lagFrom(Math.max(offset, from), offsets);
  return hidden?.ranges.reduce((sum, [base, end]) => sum + lagAt(base) - lagAt(end), 0) ?? 0;
}
