/** A manifest may come from another copy of the chain. These checks keep it from overruling the chain's own records. */
import type { ArchivedSegment } from '../../archive/manifest.ts';
import { isControl } from '../../batch/header.ts';
import { endingOf } from '../../batch/transactions/control-batch.ts';
import { firstOverlap, liveSegments, type SegmentRow } from '../../chain/chain.ts';
import type { ArchiveReader, SegmentReader } from '../../engine.ts';
import { sleep } from '../../runtime/async/sleep.ts';
import { isStorageError, StorageError } from '../../runtime/errors.ts';
import { unlessDamaged } from '../../shard/read/readable.ts';
import { withReader } from '../../shard/read/with-reader.ts';
import { isSpareCopy } from '../../shard/upkeep/moved-segments.ts';
import { batchesOf, replaySegment } from '../../shard/write/recovery.ts';
import { type BatchSource, recordsDiffer } from './record-comparison.ts';
import { type ClusterAccess, inspectRemote, RETRY_MS, readStored, replayed } from './stored-segments.ts';

export interface Access extends ClusterAccess {
  /** The instance to which the topic appends. */
  readonly engine: string;
  /** In monotonic ms. */
  readonly retriesUntil: number;
  /** The nodes that had not answered by then. They are not asked again. */
  readonly absentNodes: Set<number>;
  tierOf(segment: ArchivedSegment): { readonly reader: ArchiveReader };
  hasManifest(instance: string): boolean;
}

const CLOCK_STEP_MS = 5000;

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
  for (const row of own.filter((one) => firstOverlap(rewrites, one))) {
    const replay = async () => await inspectRemote(access, { row, epoch: row.epoch });
    if (!(await (isHere(access, row) ? unlessDamaged(replayed(access, row)) : askNode(access, row, replay)))) return [];
  }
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
 * The base of the first segment whose offsets the manifest has for other records. A backup that starts without its
 * store, or with its current generation, can append in the same epoch as the original did.
 */
export async function divergesFrom(access: Access, rows: Rows, listed: Listed): Promise<number | undefined> {
  const live = liveSegments(rows);
  for (const [at, row] of live.entries()) {
    const segment = firstOverlap(listed, row);
    if (segment === undefined || row.state === 'LOST' || row.end <= row.base) continue;
    const isOnDisk = !access.hasManifest(row.instance);
    // reading a store costs more, and a copy's first append always begins an epoch
    if (!isOnDisk && (row.instance !== access.engine || row.epoch === live[at - 1]?.epoch)) continue;
    const range = { base: Math.max(row.base, segment.base), end: Math.min(row.end, segment.end) };
    const differs = (theirs: SegmentReader) => readOwn(access, row, (own) => recordsDiffer(own, theirs, range));
    // compaction may have left nothing to compare, or the node may be down
    const isYounger = isOnDisk && (row.openedAt ?? 0) > segment.appendMaxTs + CLOCK_STEP_MS;
    if ((await readListed(access, segment, differs)) ?? isYounger) return row.base;
  }
  return undefined;
}

/** Such a backup also times out its open transactions. A last segment with only those markers counts as empty. */
export async function withoutLastAborts(access: Access, rows: Rows, listed: Listed): Promise<Rows> {
  const last = liveSegments(rows).findLast(({ base }) => base >= 0);
  if (!last || last.end <= last.base || last.state === 'LOST' || access.hasManifest(last.instance)) return rows;
  if (!firstOverlap(listed, last) || (listed.at(-1)?.end ?? 0) < last.end) return rows;
  const hasOnlyAborts = async (reader: BatchSource): Promise<boolean> => {
    for await (const { header, bytes, at } of batchesOf(reader, { from: last.base, end: last.end }))
      if (!isControl(header) || endingOf(bytes, at) !== 'abort') return false;
    return true;
  };
  const isEmpty = await readOwn(access, last, hasOnlyAborts);
  return isEmpty ? rows.with(rows.indexOf(last), { ...last, end: last.base }) : rows;
}

/** Reads a segment on any node's disk. @returns undefined if it is damaged, gone or out of reach */
function readOwn<T>(access: Access, row: SegmentRow, use: (source: BatchSource) => Promise<T>): Promise<T | undefined> {
  const { instance, id } = row;
  const read: BatchSource['read'] = async (from, { maxBytes }) => {
    const chunk = await askNode(
      access,
      row,
      async (node) => await access.readOn?.(node, { row: { instance, id }, from, maxBytes }),
    );
    if (chunk === undefined) throw new StorageError('SEGMENT_LOST', 'no node can read the segment', { where: id });
    return chunk;
  };
  return unlessDamaged(isHere(access, row) ? readStored(access, row, use) : use({ read }));
}

/** Waits for the other node that has the segment to start. */
async function askNode<T>(access: Access, row: SegmentRow, ask: (node: number) => Promise<T>): Promise<T | undefined> {
  const { nodeId, absentNodes, clock, logger } = access;
  const { node = nodeId } = row;
  while (node !== nodeId && !absentNodes.has(node)) {
    try {
      return await unlessDamaged(ask(node));
    } catch (error) {
      if (!isStorageError(error)) throw error;
      if (!error.retryable || clock.monotonic() >= access.retriesUntil) {
        if (error.retryable) absentNodes.add(node);
        logger.warn({ node, segment: row.id, err: error }, "could not compare a node's records with the archive");
        break;
      }
      await sleep(access, RETRY_MS);
    }
  }
  return undefined;
}

function isHere({ engines }: Access, { instance, incarnation }: SegmentRow): boolean {
  return engines.get(instance)?.engine.incarnation === incarnation;
}

function readListed<T>(
  { tierOf }: Access,
  segment: ArchivedSegment,
  use: (reader: SegmentReader) => Promise<T>,
): Promise<T | undefined> {
  return unlessDamaged(withReader(tierOf(segment).reader.openReader(segment.place), use));
}
