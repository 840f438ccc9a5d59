/** A manifest may come from another copy of the chain. These checks keep it from overruling the chain's own records. */
import type { ArchivedSegment } from '../archive/manifest.ts';
import { isControl, readHeader } from '../batch/header.ts';
import type { ArchiveReader, SegmentReader } from '../engine.ts';
import { liveSegments, type SegmentRow } from '../shard/chain.ts';
import { isSpareCopy } from '../shard/moved-segments.ts';
import { unlessDamaged } from '../shard/readable.ts';
import { batchesOf, replaySegment } from '../shard/recovery.ts';
import { endingOf } from '../transactions/control-batch.ts';
import { firstOverlap } from './fork.ts';
import { readStored, replayed, type SegmentAccess } from './stored-segments.ts';

interface Access extends SegmentAccess {
  tierOf(segment: ArchivedSegment): { readonly reader: ArchiveReader };
  hasManifest(instance: string): boolean;
}

type Rows = readonly SegmentRow[];
type Listed = readonly ArchivedSegment[];

/** A manifest's log start alone proves no deletion: a regretted takeover moves it, but spares the objects. */
export async function deletedBelow(access: Access, rows: Rows, logStart: number): Promise<Set<SegmentRow>> {
  const gone = new Set<SegmentRow>();
  const copies = rows.filter((row) => isSpareCopy(row) && !access.hasManifest(row.instance));
  for (const row of liveSegments(rows)) {
    if (!access.hasManifest(row.instance) || row.end < 0 || row.end > logStart) continue;
    // the shard repairs the segment from its local copy
    if (copies.some(({ base, end }) => row.base <= base && end <= row.end)) continue;
    // a gap between kept segments is added again
    if (row.state === 'LOST' || !(await unlessDamaged(replayed(access, row)))) gone.add(row);
  }
  return gone;
}

/**
 * The listed rewrites of the chain's segments, if the chain still has all of their sources. Compaction after an earlier
 * takeover removes the transactions that it hid.
 */
export async function needlessRewrites(access: Access, rows: Rows, listed: Listed): Promise<Listed> {
  const own = liveSegments(rows).filter(({ state, base }) => state !== 'LOST' && base >= 0);
  const ids = new Set(rows.map(({ id }) => id));
  const ownEnd = own.at(-1)?.end ?? 0;
  const rewrites = listed.filter(({ id, base }) => !ids.has(id) && base < ownEnd);
  if (rewrites.some(({ end }) => end > ownEnd)) return [];
  for (const row of own.filter((one) => firstOverlap(rewrites, one) && isHere(access, one)))
    if (!(await unlessDamaged(replayed(access, row)))) return [];
  return rewrites;
}

/** Undoes an earlier takeover's hiding of transactions that began below `end`, and after the chain's last gap. */
export async function unhidden(access: Access, rows: Rows, listed: Listed, end: number): Promise<Listed> {
  const from = liveSegments(rows).findLast(({ state }) => state === 'LOST')?.end ?? 0;
  const segments: ArchivedSegment[] = [];
  for (const segment of listed) {
    const { id, aborted = [], uncommitted = [], appendMaxTs } = segment;
    const replay = (reader: SegmentReader) =>
      replaySegment(reader, id, { from: segment.base, end: segment.end }, appendMaxTs);
    const isAffected = [...aborted, ...uncommitted].some(({ first }) => from <= first && first < end);
    const found = isAffected && (await readListed(access, segment, replay));
    segments.push(
      found ? { ...segment, aborted: found.stats.aborted, uncommitted: found.state.transactions.list() } : segment,
    );
  }
  return segments;
}

/**
 * The base of the first segment on a disk whose offsets the manifest has for other records. A backup that starts
 * without its store appends in the same epoch as the original did.
 */
export async function divergesFrom(access: Access, rows: Rows, listed: Listed): Promise<number | undefined> {
  for (const row of liveSegments(rows)) {
    const segment = firstOverlap(listed, row);
    if (segment === undefined || row.state === 'LOST' || row.end <= row.base) continue;
    if (access.hasManifest(row.instance) || !isHere(access, row)) continue;
    const firstBatch = async (reader: SegmentReader) => {
      const { bytes } = await reader.read(Math.max(row.base, segment.base), { maxBytes: 1 });
      return bytes.length > 0 ? readHeader(bytes, 0) : undefined;
    };
    const own = await unlessDamaged(readStored(access, row, firstBatch));
    const theirs = await readListed(access, segment, firstBatch);
    if (own === undefined || own.baseOffset !== theirs?.baseOffset) continue;
    const isCompacted = [own, theirs].some(({ recordCount, lastOffsetDelta }) => recordCount <= lastOffsetDelta);
    if (own.crc !== theirs.crc && !isCompacted && !segment.compacted) return row.base;
  }
  return undefined;
}

/** Such a backup also times out its open transactions. A last segment with only those markers counts as empty. */
export async function withoutLastAborts(access: Access, rows: Rows, listed: Listed): Promise<Rows> {
  const last = liveSegments(rows).findLast(({ base }) => base >= 0);
  if (
    !last ||
    last.end <= last.base ||
    last.state === 'LOST' ||
    access.hasManifest(last.instance) ||
    !isHere(access, last)
  )
    return rows;
  if (!firstOverlap(listed, last) || (listed.at(-1)?.end ?? 0) < last.end) return rows;
  const hasOnlyAborts = async (reader: SegmentReader): Promise<boolean> => {
    for await (const { header, bytes, at } of batchesOf(reader, { from: last.base, end: last.end }))
      if (!isControl(header) || endingOf(bytes, at) !== 'abort') return false;
    return true;
  };
  const isEmpty = await unlessDamaged(readStored(access, last, hasOnlyAborts));
  return isEmpty ? rows.with(rows.indexOf(last), { ...last, end: last.base }) : rows;
}

function isHere({ engines }: Access, { instance, incarnation }: SegmentRow): boolean {
  return engines.get(instance)?.engine.incarnation === incarnation;
}

function readListed<T>(
  { tierOf }: Access,
  segment: ArchivedSegment,
  use: (reader: SegmentReader) => Promise<T>,
): Promise<T | undefined> {
  const opened = tierOf(segment).reader.openReader(segment.place);
  return unlessDamaged(opened.then((reader) => use(reader).finally(() => reader.close())));
}
