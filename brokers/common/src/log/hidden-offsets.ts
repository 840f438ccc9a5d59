/** Finds the offsets in a backlog that have no message to deliver: markers, and deleted, aborted or expired records. */
import { type Clock, nextOffset, type Shard, type ShardOffsets } from '@robustmq/core';
import { expiresAt, lagFrom } from '@robustmq/core/internal/broker';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { readSkippingTrimmed } from './read-shard.ts';
import { batchesIn, openBatch } from './records-in.ts';

/** Only the beginning of a longer backlog is examined. */
const MAX_RECORDS = 100_000;
const MAX_RANGES = 10_000;
/** One sample reads up to 1 MiB of a backlog, and the next one continues. */
const READ_BYTES = 262_144;
const SCAN_BYTES = 1024 * 1024;
/** A read ends with its segment, and retention may have left only single records in each. */
const READS_PER_SCAN = 256;
const COUNT_TIMEOUT_MS = 2000;
const COUNTS_AT_ONCE = 16;
const MAX_DECODED_BYTES = 4 * 1024 * 1024;
/** Expiry times are rounded up to this, so that neighboring records share a range. */
const EXPIRY_STEP_MS = 1000;

/** `since` is the wall time from which the offsets are hidden. */
type Range = readonly [base: number, end: number, since: number];

export interface HiddenOffsets {
  /** The part of the log that was examined. */
  readonly from: number;
  readonly to: number;
  readonly ranges: readonly Range[];
  /** The topic's setting, on which the ranges depend. */
  readonly messageTtlMs: number | undefined;
}

export interface Unread {
  readonly shard: Shard;
  readonly from: number;
  readonly offsets: ShardOffsets;
}

/** With `pace`, it also decodes the records to find their expiry times. */
export async function findHidden(
  shard: Shard,
  position: number,
  { logStart, lastStable }: ShardOffsets,
  earlier: HiddenOffsets | undefined,
  pace?: Pace,
): Promise<HiddenOffsets> {
  const from = Math.max(position, logStart);
  const { settings } = shard.topic;
  const { messageTtlMs } = settings;
  const known =
    earlier !== undefined && earlier.from <= from && earlier.messageTtlMs === messageTtlMs ? earlier : undefined;
  const ranges = known?.ranges.filter(([, end]) => end > from) ?? [];
  let to = Math.max(from, known?.to ?? from);
  let [readBytes, decodedBytes] = [0, 0];
  for (let reads = 0; reads < READS_PER_SCAN && readBytes < SCAN_BYTES && to < lastStable; reads++) {
    const empty = ranges.reduce((sum, [base, end, since]) => sum + (since === 0 ? end - Math.max(base, from) : 0), 0);
    if (to - from - empty >= MAX_RECORDS || ranges.length >= MAX_RANGES) break;
    const read = await readSkippingTrimmed(shard, to, { maxBytes: READ_BYTES, isolation: 'stable' });
    for (const chunk of read.chunks) readBytes += chunk.length;
    for (const { chunk, at, header } of batchesIn(read, to)) {
      if (decodedBytes > MAX_DECODED_BYTES) return { from, to, ranges, messageTtlMs };
      hide(ranges, to, header.baseOffset);
      to = Math.max(to, header.baseOffset);
      const hasHoles = header.recordCount < nextOffset(header) - header.baseOffset;
      const cursor = pace || hasHoles ? await openBatch(chunk, at, header) : undefined;
      decodedBytes += cursor?.bytes.length ?? 0;
      while (cursor?.next()) {
        const turn = pace?.step(cursor.steps);
        if (turn !== undefined) await turn;
        const { offset, timestamp } = cursor;
        if (offset < to) continue;
        if (ranges.length >= MAX_RANGES) return { from, to, ranges, messageTtlMs };
        hide(ranges, to, offset);
        to = offset + 1;
        const expiry = pace ? expiresAt({ timestamp, headers: cursor.headers() }, settings) : Number.POSITIVE_INFINITY;
        hide(ranges, offset, offset + 1, Math.ceil(expiry / EXPIRY_STEP_MS) * EXPIRY_STEP_MS);
      }
      if (hasHoles) hide(ranges, to, nextOffset(header));
      to = nextOffset(header);
    }
    hide(ranges, to, read.next);
    to = Math.max(to, read.next);
  }
  return { from, to, ranges, messageTtlMs };
}

/** How many of the offsets that `lagFrom` counts are hidden at the wall time `now`. */
export function countHidden(hidden: HiddenOffsets | undefined, from: number, offsets: ShardOffsets, now = 0): number {
  const lagAt = (offset: number): number => lagFrom(Math.max(offset, from), offsets);
  return (
    hidden?.ranges.reduce((sum, [base, end, since]) => sum + (since <= now ? lagAt(base) - lagAt(end) : 0), 0) ?? 0
  );
}

/** Like `lagFrom`, without the offsets that one scan finds empty. A shard that is slow or down is not waited for. */
export async function countVisible(
  clock: Clock,
  shard: Shard,
  from: number,
  offsets: ShardOffsets,
  timeoutMs: number = COUNT_TIMEOUT_MS,
): Promise<number> {
  const lag = lagFrom(from, offsets);
  if (lag === 0 || timeoutMs <= 0) return lag;
  const hidden = findHidden(shard, from, offsets, undefined).catch(() => undefined);
  return (await settlesWithin(clock, timeoutMs, hidden)) ? lag - countHidden(await hidden, from, offsets) : lag;
}

/** The sum of {@link countVisible} over many shards, which share one timeout. */
export async function countAllVisible(clock: Clock, all: readonly Unread[]): Promise<number> {
  const until = clock.monotonic() + COUNT_TIMEOUT_MS;
  const count = ({ shard, from, offsets }: Unread): Promise<number> =>
    countVisible(clock, shard, from, offsets, until - clock.monotonic());
  return (await new Pace(clock).map(all, count, COUNTS_AT_ONCE)).reduce((sum, one) => sum + one, 0);
}

function hide(ranges: Range[], base: number, end: number, since = 0): void {
  if (end <= base || since >= Number.MAX_SAFE_INTEGER) return;
  const last = ranges.at(-1);
  if (last?.[1] === base && last[2] === since) ranges[ranges.length - 1] = [last[0], end, since];
  else ranges.push([base, end, since]);
}
