/**
 * Lets a backup of Meta continue in stores that the original has changed since. Segments that were merged, moved or
 * sealed meanwhile are found through the newest manifests. It runs before any shard is opened, and can be repeated.
 */
import { readSchemas, resumeSchemas } from '../archive/archived-schemas.ts';
import { joinTiers, tierLookup } from '../archive/join-tiers.ts';
import type { ArchivedSegment, ArchivedShard } from '../archive/manifest.ts';
import { archivedBatches } from '../archive/read-segments.ts';
import { putChain, putManifestRow, type RestoreOptions } from '../archive/restore.ts';
import { toSealedRow } from '../archive/restored-chain.ts';
import { SegmentScanner } from '../archive/segment-scanner.ts';
import { type SkippedShard, skipAhead } from '../cluster/lost-commits.ts';
import { StorageError } from '../errors.ts';
import { metaOfInstance } from '../guard/scoped-meta.ts';
import type { Meta } from '../meta/port.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { type HeadRow, isUnsealed, NEW_HEAD, type SegmentRow, segmentId } from '../shard/chain.ts';
import { readChain } from '../shard/read-chains.ts';
import type { TopicPolicy } from '../topics/policy.ts';
import { TOPICS, topicCodec } from '../topics/table.ts';
import type { Random } from '../world.ts';
import { findFork, firstOverlap, isSameSegment } from './fork.ts';
import { hideNewerTransactions } from './newer-transactions.ts';
import { resumeTopic } from './resume-topic.ts';
import { resumedChain } from './resumed-chain.ts';
import {
  type ClusterAccess,
  copySegment,
  findReplacements,
  inspectRemote,
  replayed,
  withEnd,
} from './stored-segments.ts';

export interface ResumedStore extends Pick<RestoreOptions, 'reader' | 'manifest' | 'instance'> {
  /** If the reader has another cluster's folder, its segments are copied to the instance. */
  readonly incarnation: string;
}

interface ResumeOptions extends ClusterAccess {
  readonly meta: Meta;
  readonly random: Random;
  readonly policy: TopicPolicy;
  readonly stores: readonly ResumedStore[];
  /** Since the backup, including this one. */
  readonly takeovers: number;
}

interface TopicOptions extends ResumeOptions {
  readonly topicId: string;
  readonly engine: string;
  readonly isMirror: boolean;
  /** In monotonic ms. */
  readonly retriesUntil: number;
  tierOf(segment: ArchivedSegment): ResumedStore;
  hasManifest(instance: string): boolean;
}

/** How long the other nodes may take to start. */
const NODES_TIMEOUT_MS = 10 * 60_000;

/** @returns the names of the archived topics that cannot be added to the backup */
export async function resumeFromBackup(options: ResumeOptions): Promise<string[]> {
  const { meta, random, stores, engines, logger } = options;
  const absent = stores.flatMap(({ manifest }) => manifest.otherArchives ?? []).find((name) => !engines.has(name));
  if (absent !== undefined)
    throw new StorageError('ENGINE_UNKNOWN', `the original may have moved records to the instance ${absent}`, {
      hint: `Add engines.${absent} to the configuration, and start the node in the same way again`,
    });
  const tierOf = tierLookup(stores);
  const hasManifest = (name: string): boolean => stores.some(({ instance }) => instance === name);
  const shared = { ...options, tierOf, hasManifest, retriesUntil: options.clock.monotonic() + NODES_TIMEOUT_MS };
  const remaining = new Map(joinTiers(stores).map(({ topic }) => [topic.id, topic]));
  for (const topic of remaining.values()) await resumeTopic(options, topic);
  const resumed: SkippedShard[] = [];
  for await (const { key, value } of rowsOf(meta, TOPICS)) {
    const { id: topicId, shards, mirror } = topicCodec.decode(value, key);
    const topic = remaining.get(topicId);
    remaining.delete(topicId);
    const isMirror = mirror !== undefined;
    const ofTopic = { ...shared, topicId, engine: topic?.settings.engine ?? '', isMirror };
    const archived = new Map(topic?.shards.map((one) => [one.shard, one]));
    for (let shard = 0; shard < shards; shard++) {
      await resumeFromManifests(ofTopic, archived.get(shard));
      await resumeFromEngines(ofTopic, shard);
      // a mirror fetches the same records again
      resumed.push({ topicId, shard, keepsOffsets: isMirror });
    }
  }
  await resumeSchemas(meta, random, await readSchemas(stores), options.takeovers);
  await skipAhead(meta, random, resumed, options.takeovers);
  for (const store of stores)
    if (isOwnFolder(store)) await putManifestRow({ meta, random, ...store });
    else
      logger.warn(
        { engine: store.instance, folder: store.reader.cluster },
        'this folder was copied, and is now unused',
      );
  return [...remaining.values()].map(({ name }) => name);
}

function isOwnFolder({ reader, incarnation }: ResumedStore): boolean {
  return reader.cluster === incarnation;
}

async function resumeFromManifests(options: TopicOptions, archived: ArchivedShard | undefined): Promise<void> {
  if (archived === undefined) return;
  const { meta, topicId, tierOf, hasManifest } = options;
  const { head, rows: stored } = await readChain(meta, topicId, archived.shard);
  const rows = await Promise.all(stored.map((row) => settled(options, row, head, archived.segments)));
  const sealed = rows.filter((row, at) => row.state !== stored[at]?.state);
  const fork = findFork(rows, archived.segments, hasManifest);
  let segments: readonly ArchivedSegment[] = archived.segments.filter(({ base }) => base < (fork?.end ?? Infinity));
  if (fork === undefined && !options.isMirror)
    segments = await hideNewerTransactions(rows, segments, new SegmentScanner((one) => tierOf(one).reader));

  let nextSeq = Math.max(head.nextSeq, archived.nextSeq);
  const byId = new Map(rows.map((row) => [row.id, row]));
  const listed: SegmentRow[] = [];
  for (const segment of segments) {
    const row = toSealedRow(segment, options);
    const part = fork?.segment === segment ? fork : undefined;
    // after a fork, both sides may have used the same id
    if (part === undefined && isOwnFolder(tierOf(segment)) && isSameSegment(byId.get(row.id) ?? row, row))
      listed.push(row);
    else {
      const { reader } = tierOf(segment);
      const opened = await reader.openReader(segment.place);
      const state = await opened.state().finally(() => opened.close());
      const source = { state, batches: () => archivedBatches(reader, [segment], 0), tail: part?.tail, isWhole: !part };
      const name = { seq: nextSeq, id: segmentId(topicId, archived.shard, nextSeq++) };
      listed.push(await copySegment(options, { ...row, ...name, end: part?.end ?? row.end }, source));
    }
  }
  const chain = resumedChain(head, rows, { ...options, archived: { ...archived, nextSeq }, listed });
  const ids = new Set(
    [...listed.filter(({ id }) => byId.has(id)), ...chain.rows.filter(({ state }) => state === 'SEALED')].map(
      ({ id }) => id,
    ),
  );
  const used = segments.filter(({ id }) => ids.has(id));
  for (const [{ reader, instance }, own] of Map.groupBy(used, tierOf))
    await reader.adopt(metaOfInstance(meta, instance), own);
  await putChain(options, topicId, archived.shard, { ...chain, rows: [...sealed, ...chain.rows] });
  const from = fork?.end ?? listed.find(({ id }) => !ids.has(id))?.base;
  if (from !== undefined)
    options.logger.warn({ topicId, shard: archived.shard, from }, 'these archived records do not continue the backup');
}

/** Finds the end of an open segment that listed ones replace or follow, and seals it in the second case. */
async function settled(
  options: TopicOptions,
  given: SegmentRow,
  head: HeadRow,
  listed: readonly ArchivedSegment[],
): Promise<SegmentRow> {
  if (!isUnsealed(given) || given.base >= (listed.at(-1)?.end ?? 0)) return given;
  const row = await withEnd(options, given, head);
  if (row.end < 0 || options.hasManifest(row.instance) || firstOverlap(listed, row)) return row;
  if (row.end === row.base) return { ...row, state: 'DELETING', deleteAfter: 0 };
  const ended = { ...row, appendMaxTs: options.clock.wall() };
  return await (inspectRemote(options, { row: ended, head }) ?? replayed(options, ended));
}

/** A shared key-value store has no manifest, but knows its segments without Meta. */
async function resumeFromEngines(options: TopicOptions, shard: number): Promise<void> {
  const { meta, topicId } = options;
  const { head, rows } = await readChain(meta, topicId, shard);
  const listed = await findReplacements(options, rows);
  if (listed.length === 0) return;
  const nextSeq = listed.reduce((next, { seq }) => Math.max(next, seq + 1), 0);
  const archived = { ...NEW_HEAD, shard, nextSeq, reserved: listed.at(-1)?.end ?? 0 };
  await putChain(options, topicId, shard, resumedChain(head, rows, { ...options, archived, listed }));
}
