/** Updates one shard of a backup from the manifests and key-value stores that it takes over. */
import type { ArchivedSegment, ArchivedShard } from '../../archive/manifest.ts';
import { archivedBatches } from '../../archive/read-segments.ts';
import type { RestoreOptions } from '../../archive/restore.ts';
import { toSealedRow } from '../../archive/restored-chain.ts';
import { resumedChain } from '../../archive/resumed-chain.ts';
import { SegmentScanner } from '../../archive/segment-scanner.ts';
import type { Span } from '../../archive/shard-scan.ts';
import {
  firstOverlap,
  type HeadRow,
  isUnsealed,
  liveSegments,
  type SegmentRow,
  segmentId,
  segmentKey,
} from '../../chain/chain.ts';
import { readChain } from '../../chain/read-chains.ts';
import type { TakenBackup } from '../../guard/lease/store-leases.ts';
import { metaOfInstance } from '../../guard/scoped-meta.ts';
import type { MetaWriter } from '../../meta/put-all.ts';
import type { ChainPlan } from '../../recovery/chain-plan.ts';
import { skipsFor } from '../../recovery/skips.ts';
import { writeChain } from '../../recovery/write-plan.ts';
import type { TopicPolicy } from '../../settings/policy.ts';
import { instanceOf } from '../../shard/environment.ts';
import { unlessDamaged } from '../../shard/read/readable.ts';
import { withReader } from '../../shard/read/with-reader.ts';
import { type Fork, findFork, findHole, isSameSegment } from './fork.ts';
import { type Backup, hideNewerTransactions } from './newer-transactions.ts';
import {
  type Access,
  deletedBelow,
  divergesFrom,
  needlessRewrites,
  unhidden,
  withoutLastAborts,
} from './own-records.ts';
import {
  type ClusterAccess,
  copySegment,
  findReplacements,
  inspectRemote,
  isInKeyValueStore,
  replayed,
  withEnd,
} from './stored-segments.ts';

export interface ResumedStore extends Pick<RestoreOptions, 'reader' | 'manifest' | 'instance'> {
  /** If the reader has another cluster's folder, its segments are copied to the instance. */
  readonly incarnation: string;
}

export interface ResumeOptions extends ClusterAccess, MetaWriter, TakenBackup {
  readonly policy: TopicPolicy;
  readonly stores: readonly ResumedStore[];
  /** The ids of the Raft members. */
  readonly members?: readonly number[] | undefined;
}

interface TopicOptions extends ResumeOptions, Access {
  readonly topicId: string;
  readonly name: string;
  readonly isMirror: boolean;
  /** By shard, if the topic was a mirror: where the source's records end. */
  readonly copiedTo: readonly number[];
  readonly isCompacted: boolean;
  readonly hasLostNodes: boolean;
  readonly keepsPositions: boolean;
  tierOf(segment: ArchivedSegment): ResumedStore;
}

export async function resumeShard(
  options: TopicOptions,
  shard: number,
  archived: ArchivedShard | undefined,
): Promise<void> {
  const { meta, topicId } = options;
  const read = async (): Promise<ChainPlan> => ({ ...(await readChain(meta, topicId, shard)), topicId, shard });
  let backup = await read();
  if (archived !== undefined && !options.isMirror && (await removeLastGap(options, backup))) backup = await read();
  if (archived !== undefined) await resumeFromManifests(options, archived, backup);
  let chain = archived === undefined ? backup : await read();
  if (await resumeFromEngines(options, chain, backup.rows)) chain = await read();
  await sealInStores(options, chain);
}

/** A restore ignores write-ahead objects from before a takeover, so the next manifest must list their segments. */
async function sealInStores(options: TopicOptions, chain: ChainPlan): Promise<void> {
  const { head, rows } = chain;
  const open = rows.filter((row) => isUnsealed(row) && row.base >= 0 && options.hasManifest(row.instance));
  if (open.length === 0) return;
  const ended = await Promise.all(open.map((row) => settled(options, row, head, [])));
  await writeChain(options, { ...chain, rows: ended.filter(({ state }) => state === 'SEALED') });
}

export function isOwnFolder({ reader, incarnation }: ResumedStore): boolean {
  return reader.cluster === incarnation;
}

/**
 * `cluster recover` has skipped offsets that the store may have. The takeover skips the rest of them again.
 * @returns whether the chain has changed
 */
async function removeLastGap(options: TopicOptions, { topicId, shard, head, rows }: ChainPlan): Promise<boolean> {
  const live = liveSegments(rows);
  const last = live.findLastIndex(({ state }) => state !== 'LOST');
  // the gap hides these transactions
  if (live[last]?.uncommitted?.length) return false;
  const deletes = live.slice(last + 1).map(({ seq }) => segmentKey(topicId, shard, seq));
  return deletes.length > 0 && (await writeChain(options, { topicId, shard, head, rows: [] }, { deletes }));
}

async function resumeFromManifests(options: TopicOptions, archived: ArchivedShard, backup: ChainPlan): Promise<void> {
  const { meta, topicId, tierOf } = options;
  const { head, rows: stored } = backup;
  const { rows, segments, needless, fork } = await compare(options, head, stored, archived);
  const sealed = rows.filter((row, at) => row.state !== stored[at]?.state);
  let nextSeq = Math.max(head.nextSeq, archived.nextSeq);
  const byId = new Map(rows.map((row) => [row.id, row]));
  const listed: SegmentRow[] = [];
  const inPlace = new Map<string, ArchivedSegment>();
  for (const segment of segments) {
    const row = toSealedRow(segment, options);
    const part = fork?.segment === segment ? fork : undefined;
    // after a fork, both sides may have used the same id
    const keepsId = !inPlace.has(row.id) && isSameSegment(byId.get(row.id) ?? row, row);
    if (part === undefined && isOwnFolder(tierOf(segment)) && keepsId) {
      inPlace.set(row.id, segment);
      listed.push(row);
    } else {
      const { reader } = tierOf(segment);
      const state = await withReader(reader.openReader(segment.place), (opened) => opened.state());
      const source = { state, batches: () => archivedBatches(reader, [segment], 0), tail: part?.tail, isWhole: !part };
      const name = { seq: nextSeq, id: segmentId(topicId, archived.shard, nextSeq++) };
      listed.push(await copySegment(options, { ...row, ...name, end: part?.end ?? row.end }, source));
    }
  }
  const gone = await deletedBelow(options, rows, archived.logStart);
  const chain = resumedChain(head, rows, { topicId, archived: { ...archived, nextSeq }, listed, gone });
  const ids = new Set(
    [...listed.filter(({ id }) => byId.has(id)), ...chain.rows.filter(({ state }) => state === 'SEALED')].map(
      ({ id }) => id,
    ),
  );
  const garbage = [...needless].filter((one) => isOwnFolder(tierOf(one)));
  const used = [...inPlace.values()].filter(({ id }) => ids.has(id)).concat(garbage);
  const deleting = garbage.map(
    (one): SegmentRow => ({ ...toSealedRow(one, options), state: 'DELETING', deleteAfter: 0 }),
  );
  for (const [{ reader, instance }, own] of Map.groupBy(used, tierOf))
    await reader.adopt(metaOfInstance(meta, instance), own);
  await writeChain(options, { ...chain, rows: [...sealed, ...chain.rows, ...deleting] });
  const from = fork?.end ?? listed.find(({ id }) => !ids.has(id))?.base;
  if (from !== undefined)
    options.logger.warn({ topicId, shard: archived.shard, from }, 'these archived records do not continue the backup');
}

interface Comparison {
  /** The chain's rows, with the ends of open segments. */
  readonly rows: readonly SegmentRow[];
  /** The listed segments to use, and those to delete. */
  readonly segments: readonly ArchivedSegment[];
  readonly needless: ReadonlySet<ArchivedSegment>;
  readonly fork: Fork | undefined;
}

async function compare(
  options: TopicOptions,
  head: HeadRow,
  stored: readonly SegmentRow[],
  archived: ArchivedShard,
): Promise<Comparison> {
  const { tierOf, hasManifest } = options;
  const settle = (listed: readonly ArchivedSegment[]) =>
    Promise.all(
      stored.map((row) =>
        isUnsealed(row) && row.base < (listed.at(-1)?.end ?? 0) ? settled(options, row, head, listed) : row,
      ),
    ).then((all) => withoutLastAborts(options, all, listed));
  let rows = await settle(archived.segments);
  const isRepeated = options.takeovers > 1 && !options.isMirror;
  const needless = new Set(
    isRepeated && options.isCompacted ? await needlessRewrites(options, rows, archived.segments) : [],
  );
  const divergedAt = await divergesFrom(options, rows, archived.segments);
  let segments: readonly ArchivedSegment[] = archived.segments.filter((one) => !needless.has(one));
  if (needless.size > 0) rows = await settle(segments);
  const ended = endOfBackup(options, head, stored, rows);
  if (isRepeated) segments = await unhidden(options, rows, segments, ended.base);
  // the archive is the best that is left of a segment whose replicas are lost
  const known = rows.filter(({ end }) => end >= 0 || !options.hasLostNodes);
  const fork =
    findFork(known, segments, hasManifest, divergedAt) ??
    (options.isMirror ? findHole(segments, Math.max(ended.end, archived.logStart)) : undefined);
  const scanner = new SegmentScanner((one) => tierOf(one).reader);
  segments = fork
    ? segments.filter(({ base }) => base < fork.end)
    : await checked(options, { shard: archived.shard, rows, ended }, segments, scanner);
  return { rows, segments, needless, fork };
}

/** Finds the end of an open segment, and seals it unless listed ones replace it. */
async function settled(
  options: TopicOptions,
  given: SegmentRow,
  head: HeadRow,
  listed: readonly ArchivedSegment[],
): Promise<SegmentRow> {
  const epoch = fencingEpoch(options, head);
  const row = await withEnd(options, given, epoch);
  if (row.end < 0 || firstOverlap(listed, row)) return row;
  if (row.end === row.base) return { ...row, state: 'DELETING', deleteAfter: 0 };
  const ended = { ...row, appendMaxTs: options.clock.wall() };
  if (options.hasManifest(row.instance)) return (await unlessDamaged(replayed(options, ended))) ?? row;
  return await (inspectRemote(options, { row: ended, epoch }) ?? replayed(options, ended));
}

/** Above the epochs of earlier takeovers from the same backup. */
function fencingEpoch({ takeovers }: TopicOptions, head: HeadRow): number {
  return head.epoch + skipsFor('takeover', { times: takeovers }).epochs;
}

/**
 * A shared key-value store has no manifest, but knows its segments without Meta.
 * @returns whether the chain has changed
 */
async function resumeFromEngines(
  options: TopicOptions,
  { topicId, shard, head, rows }: ChainPlan,
  stored: readonly SegmentRow[],
): Promise<boolean> {
  const isOpen = (row: SegmentRow): boolean => isUnsealed(row) && isInKeyValueStore(options, row);
  const found = await findReplacements(options, rows);
  const ended = await Promise.all(
    stored.map((row) => (isOpen(row) ? withEnd(options, row, fencingEpoch(options, head)) : row)),
  );
  const continued = ended.filter((row) => isOpen(row) && row.end > row.base && !firstOverlap(found, row));
  const readable = liveSegments([...found, ...continued]).map(({ compacted: _, ...row }) => ({
    ...row,
    place: { instance: row.instance },
  }));
  const scanner = new SegmentScanner(({ id, place }) => ({
    openReader: () => instanceOf(options, String(place.instance)).engine.openReader(id),
  }));
  const backup = { shard, rows: ended, ended: endOfBackup(options, head, stored, ended) };
  const outcomes = new Map((await checked(options, backup, readable, scanner)).map((one) => [one.id, one]));
  const listed = found.map((row) => {
    const { aborted = [], uncommitted = [] } = outcomes.get(row.id) ?? row;
    return { ...row, aborted, uncommitted };
  });
  if (listed.length === 0) return false;
  const nextSeq = listed.reduce((next, { seq }) => Math.max(next, seq + 1), 0);
  const archived = { ...head, shard, nextSeq, logStart: 0, reserved: listed.at(-1)?.end ?? 0, segments: [] };
  return await writeChain(options, resumedChain(head, rows, { topicId, archived, listed, gone: new Set() }));
}

/** @param ended the rows of `stored`, with the ends that their engines report now */
function endOfBackup(
  options: TopicOptions,
  head: HeadRow,
  stored: readonly SegmentRow[],
  ended: readonly SegmentRow[],
): Span {
  let [base, end] = [0, 0];
  for (const [at, row] of stored.entries()) {
    const now = ended[at] ?? row;
    // the original may have appended to such a segment, and then merged or moved it
    const isUnknown = isUnsealed(row) && (now.end < 0 || isInKeyValueStore(options, row));
    base = Math.max(base, isUnknown ? row.base : now.end);
    end = Math.max(end, isUnknown && row.base >= 0 && now.end <= row.base ? head.reserved : now.end);
  }
  return { base, end };
}

/** Hides the newer transactions in the segments, and logs those that may be partial. */
async function checked(
  { name: topic, isMirror, copiedTo, isCompacted, keepsPositions, logger }: TopicOptions,
  { shard, ...backup }: Omit<Backup, 'isCompacted' | 'keepsPositions'> & { readonly shard: number },
  listed: readonly ArchivedSegment[],
  scanner: SegmentScanner,
): Promise<readonly ArchivedSegment[]> {
  if (isMirror) return listed;
  const ownFrom = copiedTo[shard] ?? 0;
  const ended = { base: Math.max(backup.ended.base, ownFrom), end: Math.max(backup.ended.end, ownFrom) };
  const { segments, unverified } = await hideNewerTransactions(
    { ...backup, ended, isCompacted, keepsPositions },
    listed,
    scanner,
  );
  if (unverified !== undefined)
    logger.warn(
      { topic, shard, from: unverified.base, to: unverified.end - 1 },
      'could not tell whether the transactions at these offsets are whole: they stay visible, but their records in other shards may be missing',
    );
  return segments;
}
