import { hideProducers } from '../../archive/hide-producers.ts';
import type { ArchivedSegment } from '../../archive/manifest.ts';
import type { SegmentScanner } from '../../archive/segment-scanner.ts';
import { overlap, type Span, union } from '../../archive/shard-scan.ts';
import { isControl, isTransactional, nextOffset } from '../../batch/header.ts';
import { AbortedIndex, abortedInArchive } from '../../batch/transactions/aborted.ts';
import { endingOf, transactionOf } from '../../batch/transactions/control-batch.ts';
import { liveSegments, type SegmentRow } from '../../chain/chain.ts';

export interface Backup {
  readonly rows: readonly SegmentRow[];
  /** The shard ended somewhere in this range when the backup was taken. It is empty if the end is known. */
  readonly ended: Span;
  readonly isCompacted: boolean;
  /** The positions are in a shared store and have not gone back, so nobody would redo a hidden transaction. */
  readonly keepsPositions: boolean;
}

export interface CheckedSegments {
  readonly segments: readonly ArchivedSegment[];
  /** Covers the transactions that stay visible, but may be partial. */
  readonly unverified: Span | undefined;
}

/**
 * Lists the transactions that ended after a backup as aborted, because their other shards and their consumers'
 * positions have gone back. Those that may be older than the backup, or have replaced its values, are only reported.
 */
export async function hideNewerTransactions(
  backup: Backup,
  listed: readonly ArchivedSegment[],
  scanner: SegmentScanner,
): Promise<CheckedSegments> {
  const { rows, ended } = backup;
  const from = backup.keepsPositions
    ? Number.POSITIVE_INFINITY
    : Math.max(ended.end, await overwrittenTo(backup, listed, scanner));
  const segments = await hideFrom(from, rows, listed, scanner);
  const isDamaged = listed.some(({ id, end }) => end > from && scanner.unchecked.has(id));
  const visible = { base: ended.base, end: isDamaged ? Number.POSITIVE_INFINITY : from };
  return { segments, unverified: await transactionsIn(visible, listed, scanner) };
}

/** The end of the records for which compaction may have removed some of the backup's, or 0. */
async function overwrittenTo(
  { rows, ended, isCompacted }: Backup,
  listed: readonly ArchivedSegment[],
  scanner: SegmentScanner,
): Promise<number> {
  const own = new Set(rows.map(({ id }) => id));
  let to = 0;
  for (const segment of listed.filter(({ id, compacted }) => (isCompacted || compacted) && !own.has(id))) {
    if (to === 0 && segment.base >= ended.end) break;
    // a compacted tail has no flag, nor has a segment that was found without a manifest
    let missing = segment.end - segment.base;
    if (!segment.compacted)
      await scanner.scan(segment, ({ recordCount }) => {
        missing -= recordCount;
      });
    if (missing > 0) to = segment.end;
  }
  return to;
}

async function hideFrom(
  from: number,
  backup: readonly SegmentRow[],
  listed: readonly ArchivedSegment[],
  scanner: SegmentScanner,
): Promise<readonly ArchivedSegment[]> {
  const newer = listed.filter(({ end }) => end > from);
  const before = [...liveSegments(backup), ...listed].find(({ end }) => end === newer[0]?.base);
  const open = new Map(before?.uncommitted?.map(({ producerId, first }) => [producerId, first]));
  // to read little of a shard without transactions; it forgets its producers at an offset gap
  const lasts = newer.filter(({ end }, at) => end !== newer[at + 1]?.base);
  let mayHaveMore = open.size > 0 || newer.some(({ linked }) => linked);
  for (const last of lasts) mayHaveMore ||= await scanner.followsTransactions(last);
  const own = new Set<number>();
  const starts = new Map<number, number>();
  for (const segment of mayHaveMore ? newer : lasts)
    await scanner.scan(segment, (header, bytes, at) => {
      const { producerId, baseOffset } = header;
      if (!isTransactional(header)) return;
      // the brokers' own transactions have no number, and move messages whose source may be gone
      if (isControl(header) && endingOf(bytes, at) === 'commit' && transactionOf(bytes, at) === 0) own.add(producerId);
      if (starts.has(producerId)) return;
      const first = open.get(producerId) ?? baseOffset;
      if (baseOffset >= from) starts.set(producerId, first);
      else if (isControl(header)) open.delete(producerId);
      else open.set(producerId, first);
    });
  for (const producerId of own) starts.delete(producerId);
  const hidden = starts.size > 0 && (await hideProducers(newer, starts, scanner));
  return hidden ? [...listed.slice(0, -newer.length), ...hidden.segments] : listed;
}

/** The part of a range that has batches of committed transactions, or cannot be read. */
async function transactionsIn(
  range: Span,
  listed: readonly ArchivedSegment[],
  scanner: SegmentScanner,
): Promise<Span | undefined> {
  const aborted = new AbortedIndex(abortedInArchive(listed));
  let found: Span | undefined;
  const add = (offsets: Span): void => {
    const part = overlap(range, offsets);
    if (part !== undefined) found = union(found, part);
  };
  for (const segment of listed.filter((one) => overlap(range, one))) {
    const isIntact = await scanner.scan(segment, (header) => {
      if (isTransactional(header) && !aborted.has(header)) add({ base: header.baseOffset, end: nextOffset(header) });
    });
    if (!isIntact) add(segment);
  }
  return found;
}
