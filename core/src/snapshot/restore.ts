/**
 * Restores a snapshot into an empty Meta and empty engines. The snapshot is only read, and the new cluster gets its own
 * id and, unless it takes the archives over, its own storage.
 * The steps are ordered so that an interrupted restore can be repeated: write the restore marker to Meta
 * -> for each topic its segments, its chains, then its row -> the other rows -> delete the marker. A node refuses to
 * start while the marker exists.
 */

import { readSchemas } from '../archive/archived-schemas.ts';
import { type RestoredShard, reportOf } from '../archive/restore.ts';
import { beginRestore, RESTORE_MARKER_KEY } from '../archive/restore-marker.ts';
import { PRESENCE_TOPIC } from '../broker/internal-names.ts';
import { liveKey, liveSegments, segmentIdPrefix } from '../chain/chain.ts';
import { readChain } from '../chain/read-chains.ts';
import type { EngineInstance } from '../engine/instance.ts';
import type { Meta } from '../meta/port.ts';
import { type Put, putAll } from '../meta/put-all.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { restoredMirror } from '../mirror/restored.ts';
import { type Skips, skipsFor } from '../recovery/skips.ts';
import { skipIds, writeChain } from '../recovery/write-plan.ts';
import { RobustError, StorageError } from '../runtime/errors.ts';
import type { Clock, Random } from '../runtime/world.ts';
import { type ChangedSetting, changedSettings } from '../settings/changed-settings.ts';
import { policyFor, type TopicPolicy } from '../settings/policy.ts';
import { TABLE_ROWS, tableSettingsOf } from '../settings/tables/settings.ts';
import { isArchiveTier } from '../settings/tiers.ts';
import { topicCodec, topicKey, topicOf } from '../topics/table.ts';
import { shardKey } from './cut.ts';
import type { SnapshotFolder } from './folder.ts';
import { ROW_SHAPE, type SavedRow, type SavedTopic, type SnapshotManifest } from './format.ts';
import { forEachConcurrently } from './jobs.ts';
import { type LastSeen, lastSeenShards } from './last-seen.ts';
import { isSavedRow } from './meta-rows.ts';
import { nextOrigin } from './origin.ts';
import { originRow } from './origin-row.ts';
import { type Continuation, RestoreArchives } from './restore-archives.ts';
import type { Unrestored } from './restore-plan.ts';
import { type Amend, restoreShard } from './restore-shard.ts';
import { durableEngine, restoredOverrides } from './restored-settings.ts';
import { withPin } from './scheduled/pins.ts';
import { restoredTableRows, type TableRestore } from './table-rows.ts';

/** Segment ids are never reused, so each attempt gets its own range of this size in each shard. */
export const SEQS_PER_ATTEMPT: number = 10 ** 6;
/** The internal topics whose offsets clients see. Those of `__later` are in the ids of delayed messages. */
const WITH_VISIBLE_OFFSETS: readonly string[] = ['__later', PRESENCE_TOPIC];
export const CLOCK_SKEW_MS = 2000;
const TOPIC_CONCURRENCY = 4;
/** Per topic. Each shard holds one chunk in memory. */
const SHARD_CONCURRENCY = 4;
const PAGE_SIZE = 1000;

export interface RestoreSnapshotOptions {
  readonly folder: SnapshotFolder;
  readonly manifest: SnapshotManifest;
  readonly meta: Meta;
  readonly policy: TopicPolicy;
  /** Opens all instances. `own` lists those that an earlier attempt found empty; all others must be empty now. */
  openEngines(own: readonly string[]): Promise<ReadonlyMap<string, EngineInstance>>;
  /** Keyed by internal topic name. Rewrites state that must not be restored unchanged. */
  readonly amend?: ReadonlyMap<string, Amend>;
  readonly continuation?: Continuation | undefined;
  readonly tables?: TableRestore | undefined;
  /** Refuses what can be refused before the archives are taken over. `own` as for `openEngines`. */
  readonly checkEngines?: (own: readonly string[]) => Promise<void>;
  /** Called for each restored shard that is not of an internal topic. */
  readonly onShard?: (topic: string, shard: RestoredShard) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly signal: AbortSignal;
  /** Called with the bytes of records restored so far. */
  readonly progress?: (bytes: number) => void;
}

export interface TopicRestored {
  readonly name: string;
  readonly internal: boolean;
  readonly shards: number;
  readonly engine: string;
  /** Set if the topic is newer than the snapshot, and comes from an archive. */
  readonly isAfterCut?: true;
  /** Set if the topic was on a different engine. */
  readonly formerEngine?: string;
  /** Set if the topic's table was turned off, because this instance is not configured. */
  readonly formerTableStore?: string;
  /** The settings that could not be kept, if any. */
  readonly changed?: readonly ChangedSetting[];
}

const WITHOUT_ARCHIVES: Continuation = {
  tiers: [],
  takesOver: false,
  isLatest: false,
  report([first]: readonly Unrestored[]): void {
    if (first !== undefined)
      throw new StorageError('SEGMENT_LOST', `the snapshot lacks records of ${first.topic}/${first.shard}`, {
        hint: 'Use `robust-server snapshot restore`, which also reads the archives',
      });
  },
};

/** @throws DATA_NOT_EMPTY, RESTORE_UNFINISHED, SNAPSHOT_DAMAGED; what engines and the store throw */
export async function restoreSnapshot(options: RestoreSnapshotOptions): Promise<TopicRestored[]> {
  const { folder, manifest, clock, continuation } = options;
  if (manifest.scheduled === undefined || continuation?.takesOver) return await restoreAll(options);
  return await withPin(folder, manifest.name, clock, () => restoreAll(options));
}

async function restoreAll(options: RestoreSnapshotOptions): Promise<TopicRestored[]> {
  const { folder, manifest, meta, clock, random } = options;
  const { continuation = manifest.scheduled === undefined ? undefined : WITHOUT_ARCHIVES } = options;
  const archives = await RestoreArchives.read(clock, continuation ?? WITHOUT_ARCHIVES);
  const atCut = await Array.fromAsync(folder.topics(manifest));
  const ids = new Set(atCut.map(({ id }) => id));
  const saved = archives.withLaterTopics(atCut, manifest.takenAt);
  if (continuation !== undefined) await archives.check(folder, saved, manifest.takenAt);
  const schemas = await readSchemas(continuation?.takesOver ? archives.tiers : [], manifest.takenAt - CLOCK_SKEW_MS);
  const { gaps, ...origin } = await nextOrigin(options, continuation?.takesOver === true);
  const skips = (): Skips =>
    skipsFor('snapshot', {
      times: gaps,
      ms: Math.max(0, Math.floor(clock.wall()) - origin.since),
    });
  const lastSeen = await lastSeenShards(options, clock.wall());
  const { engines, tries } = await begin(options, archives);
  let bytes = 0;
  const restored = (more: number): void => {
    bytes += more;
    options.progress?.(bytes);
  };
  const parts = {
    ...options,
    continuation,
    archives,
    engines,
    tries,
    restored,
    skips,
    lastSeen,
    policy: policyFor(options.policy, engines),
  };
  const topics: TopicRestored[] = [];
  await forEachConcurrently([...saved.entries()], TOPIC_CONCURRENCY, options, async ([at, topic], signal) => {
    topics[at] = {
      ...(await restoreTopic(topic, { ...parts, signal })),
      ...(!ids.has(topic.id) && { isAfterCut: true }),
    };
  });
  const rows = async function* (): AsyncGenerator<Put> {
    const tables: SavedRow[] = [];
    for await (const { key, value } of folder.list(manifest.rows, ROW_SHAPE))
      if (isSavedRow(key)) yield { key, value: Buffer.from(value, 'base64') };
      else if (continuation?.takesOver && key.startsWith(TABLE_ROWS)) tables.push({ key, value });
    if (continuation !== undefined) yield* restoredTableRows(tables, saved, options);
  };
  await putAll(options, rows());
  await skipIds(options, skips(), schemas);
  await meta.commit({ id: random.uuid(), puts: [originRow(origin)], deletes: [RESTORE_MARKER_KEY] });
  return topics;
}

export function notEmpty(what: string, hint: string): RobustError {
  return new RobustError('DATA_NOT_EMPTY', `${what}: a snapshot can only be restored into empty storage`, { hint });
}

interface RestoreAttempt {
  readonly engines: ReadonlyMap<string, EngineInstance>;
  /** The number of earlier attempts. */
  readonly tries: number;
}

async function begin(options: RestoreSnapshotOptions, archives: RestoreArchives): Promise<RestoreAttempt> {
  const { meta, manifest } = options;
  const { adopted } = archives;
  const instance = adopted.length > 0 && options.continuation?.isLatest ? `${adopted} (latest)` : adopted.join();
  const own = { cluster: manifest.cluster, manifest: manifest.takenAt, instance, snapshot: manifest.name };
  const { earlier, mark } = await beginRestore(options, own);
  if (earlier === undefined && (await meta.list({ prefix: '', limit: 1 })).entries.length > 0)
    throw notEmpty('metadata already exists', 'Specify a new data directory with --data; with etcd also a new prefix');
  const { tries = 0, instances = adopted } = earlier ?? {};
  await options.checkEngines?.(instances);
  await mark({ tries: tries + 1, instances });
  await archives.takeOver(options);
  const engines = await options.openEngines(instances);
  // the old cluster's segments would have the same ids as the restored ones
  for (const { name, engine } of engines.values())
    if (!instances.includes(name) && (await engine.list({ prefix: '', limit: 1 })).length > 0)
      throw notEmpty(`engine ${name} has segments`, 'Give it storage of its own, and begin with a new data directory');
  await mark({ tries: tries + 1, instances: [...engines.keys()] });
  return { engines, tries };
}

interface RestoreContext extends RestoreSnapshotOptions, RestoreAttempt {
  readonly archives: RestoreArchives;
  restored(bytes: number): void;
  /** They grow with time, because the old cluster may still be running. */
  skips(): Skips;
  readonly lastSeen: ReadonlyMap<string, LastSeen>;
}

async function restoreTopic(saved: SavedTopic, parts: RestoreContext): Promise<TopicRestored> {
  const { folder, manifest, archives, meta, engines, policy, clock, random, tries } = parts;
  const { name, id, shards, promoted, lowered } = saved;
  const mirror = saved.mirror && restoredMirror(saved.mirror);
  const row = {
    id,
    name,
    shards: shards.length,
    lowered,
    overrides: restoredOverrides(saved, policy, engines),
    mirror,
    promoted,
  };
  const topic = topicOf(row, policy);
  const { engine } = topic.settings;
  const former = saved.settings.engine;
  const formerTableStore = tableSettingsOf(topic.settings) ? undefined : tableSettingsOf(saved.settings)?.to;
  const changed = changedSettings(saved.settings, topic.settings);
  const report = {
    name,
    internal: topic.internal,
    shards: shards.length,
    engine,
    ...(formerTableStore && { formerTableStore }),
    ...(changed.length > 0 && { changed }),
  };
  const done = former === engine ? report : { ...report, formerEngine: former };
  const plans = await archives.plan(folder, saved, parts.manifest.takenAt);
  if (tries > 0 && (await meta.get(topicKey(name))) !== undefined) {
    for (const { chunks } of plans.flatMap((plan) => plan.parts)) for (const { bytes } of chunks) parts.restored(bytes);
    for (const shard of topic.internal ? [] : plans.keys()) {
      const { head, rows } = await readChain(meta, id, shard);
      if (head.epoch > 0) parts.onShard?.(name, reportOf({ topicId: id, shard, head, rows: liveSegments(rows) }));
    }
    return done;
  }
  if (tries > 0) await deletePartialTopic(id, parts);
  const engineFor = (instance: string): EngineInstance => {
    const found = engines.get(durableEngine(isArchiveTier(topic.settings, instance) ? instance : engine, engines));
    if (found === undefined) throw new Error(`no engine for ${name}`);
    return found;
  };
  const now = Math.floor(clock.wall());
  const elapsedMs = Math.max(0, now - manifest.takenAt);
  // a mirror's offsets are those of its source
  const skipsOffsets = (!topic.internal || WITH_VISIBLE_OFFSETS.includes(name)) && mirror === undefined;
  await forEachConcurrently([...plans.entries()], SHARD_CONCURRENCY, parts, async ([index, plan], signal) => {
    const { bounds, listed } = plan;
    if (bounds.end === 0 && bounds.epoch === 0 && !skipsOffsets) return; // the shard was never used
    const replaced = await archives.adopt(parts, saved, plan);
    const skips = parts.skips();
    const chain = await restoreShard(plan, {
      folder,
      archives,
      skipsOffsets,
      lastSeen: parts.lastSeen.get(shardKey(id, index)),
      topic,
      index,
      firstSeq: (archives.tiers.length > 0 ? listed.nextSeq + skips.segments : 1) + tries * SEQS_PER_ATTEMPT,
      now,
      elapsedMs,
      skips,
      random,
      signal,
      engineFor,
      amend: parts.amend?.get(name),
      drops: parts.continuation?.drops?.get(name),
      restored: parts.restored,
    });
    await writeChain(parts, { ...chain, rows: [...chain.rows, ...replaced] });
    if (!topic.internal) parts.onShard?.(name, reportOf(chain));
  });
  await putAll(parts, [
    { key: liveKey(id), value: new Uint8Array(0) },
    { key: topicKey(name), value: topicCodec.encode(row) },
  ]);
  return done;
}

/** Deletes what an earlier attempt left of a topic. */
async function deletePartialTopic(topicId: string, { meta, engines, random, archives }: RestoreContext): Promise<void> {
  for await (const { key } of rowsOf(meta, `chain/${topicId}/`))
    await meta.commit({ id: random.uuid(), deletes: [key] });
  const prefix = segmentIdPrefix(topicId);
  for (const { engine } of engines.values())
    for (let ids = await engine.list({ prefix, limit: PAGE_SIZE }); ids.length > 0;) {
      for (const id of ids) if (!archives.ids.has(id)) await engine.delete(id);
      ids = await engine.list({ prefix, after: ids.at(-1) ?? '', limit: PAGE_SIZE });
    }
}
