/**
 * Restores topics and chains from an archive's store into a Meta that does not have them. Nothing is copied: the
 * instance adopts the segments in place. The steps are ordered so that an interrupted restore can be repeated: write
 * the restore marker to Meta -> the engine's own rows -> chains -> each topic's row, which makes the topic visible ->
 * delete the marker. A node refuses to start while the marker exists.
 */

import { liveKey } from '../chain/chain.ts';
import { expiryOf } from '../chain/removals.ts';
import type { EngineInfo } from '../engine/instance.ts';
import type { ArchiveReader } from '../engine.ts';
import { metaOfInstance } from '../guard/scoped-meta.ts';
import type { Meta, MetaMutation } from '../meta/port.ts';
import type { MetaWriter } from '../meta/put-all.ts';
import type { ChainPlan } from '../recovery/chain-plan.ts';
import { SCHEMAS } from '../recovery/schema-rows.ts';
import { skipsFor } from '../recovery/skips.ts';
import { skipIds, writeChain } from '../recovery/write-plan.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';
import type { Clock, Random } from '../runtime/world.ts';
import { type ChangedSetting, changedSettings } from '../settings/changed-settings.ts';
import { getTopicHold } from '../settings/hold.ts';
import type { TopicPolicy } from '../settings/policy.ts';
import { mergeOverrides, resolveSettings } from '../settings/settings.ts';
import { usableSettings } from '../settings/usable-settings.ts';
import { NO_ARCHIVE, type TopicSettings } from '../topic.ts';
import { restoreAnnotations, restoreTimeAnnotation } from '../topics/restored-start.ts';
import { type TopicRow, topicCodec, topicKey } from '../topics/table.ts';
import { withAppendedSegments } from './appended-segments.ts';
import { readSchemas } from './archived-schemas.ts';
import { joinTiers, segmentsIn, tierLookup, withKept } from './join-tiers.ts';
import { adoptKept } from './kept.ts';
import type { ArchivedSegment, ArchivedTopic, ArchiveManifest } from './manifest.ts';
import { type ManifestRow, manifestKey, manifestRowCodec } from './manifest-row.ts';
import { type MissingRange, missingRanges } from './missing-ranges.ts';
import { manifestNumbers } from './open-archive.ts';
import { hidePartialTransactions, withHiddenTransactions } from './partial-transactions.ts';
import { beginRestore, RESTORE_MARKER_KEY } from './restore-marker.ts';
import { restoredChain } from './restored-chain.ts';
import { SegmentScanner } from './segment-scanner.ts';
import { compareObjects, type OrphanObject } from './verify.ts';

export interface RestoreOptions {
  readonly meta: Meta;
  readonly clock: Clock;
  readonly random: Random;
  readonly reader: ArchiveReader;
  readonly manifest: ArchiveManifest;
  /** The name of the archive's instance in the new cluster. */
  readonly instance: string;
  /** The other tiers of the archive's topics, each with its own store and manifest. */
  readonly otherTiers?: readonly Pick<RestoreOptions, 'reader' | 'manifest' | 'instance'>[];
  /** All instances of the new cluster. */
  readonly engines: ReadonlyMap<string, EngineInfo>;
  /** The instance for topics whose original instance is not in `engines`. */
  readonly defaultEngine: string;
  /**
   * The new cluster's rules. If they too give a former journal topic `defaultEngine`, that engine is not stored on the
   * topic, so that it returns to the journal when the node founds a cluster.
   */
  readonly policy?: TopicPolicy;
  /**
   * Called for each segment object that the manifest does not list, whether older or newer than the manifest. Such an
   * object is not restored to any topic.
   */
  readonly stray?: (object: OrphanObject) => void;
  /**
   * Makes the new cluster delete those objects, although they may hold the only copy of records. A finished restore may
   * be repeated with this option until the new cluster has started.
   */
  readonly erasesUnlisted?: boolean;
  /**
   * Called with the records that cannot be restored, and may throw to stop the restore. It is called before anything is
   * changed, and again before any topic is created, when lost or damaged objects are found.
   */
  readonly missing?: (ranges: readonly MissingRange[]) => void;
  /** Leaves out the records that were appended to a store after its manifest. */
  readonly isManifestOnly?: boolean;
  /** For a dry run: takes these segments to have no partial transactions, without reading them. */
  readonly skipsScan?: (segment: ArchivedSegment) => boolean;
  /** Segments are adopted first, then topics are created. */
  readonly progress?: (what: 'segments' | 'topics', done: number, of: number) => void;
}

export interface RestoreReport {
  readonly topics: readonly RestoredTopic[];
  /** How many schemas the archive has, if any. */
  readonly schemas?: number;
  /** With `erasesUnlisted`: how many objects will be deleted. An engine may not support this. */
  readonly discarded?: number;
  /** The ids of the segments that could not be read to check for partial transactions, if any. */
  readonly unchecked?: readonly string[];
}

export interface RestoredTopic {
  readonly name: string;
  readonly engine: string;
  /** True if the topic was in the journal, and now follows the default engine. */
  readonly followsDefault?: true;
  /** The queue for which the records are kept until it is declared again. */
  readonly heldFor?: string;
  readonly shards: readonly RestoredShard[];
  /** The settings that could not be kept, if any. */
  readonly changed?: readonly ChangedSetting[];
}

export interface RestoredShard {
  readonly shard: number;
  readonly logStart: number;
  /** The offset of the next new record. */
  readonly next: number;
  readonly segments: number;
  readonly bytes: number;
  /** Offsets between `logStart` and `next` that are not in the archive. */
  readonly holes: readonly { readonly base: number; readonly end: number }[];
  /** The offset from which the transactions of some producers are hidden, because one was archived only in part. */
  readonly hiddenFrom?: number;
  /** Covers the visible Kafka transactions that the archive does not show to be whole. */
  readonly unverified?: { readonly base: number; readonly end: number };
}

type Tier = Pick<RestoreOptions, 'reader' | 'manifest' | 'instance'>;

interface AdoptedTier extends Tier {
  readonly incarnation: string;
  /** The ids of the segments that the manifest lists but the store does not have. */
  readonly lost: ReadonlySet<string>;
  readonly toDiscard: readonly OrphanObject[];
}

/** The instance that a node gets when it becomes part of a cluster. */
const IMPLICIT_JOURNAL = 'journal';
const ADOPT_BATCH_SIZE = 1000;
const OPEN_CONCURRENCY = 16;
/** The digest of a restored manifest. It is not a hash, so the new cluster writes its own manifest at once. */
const RESTORED_DIGEST = '';

/** @throws TOPIC_EXISTS, INSTANCE_CHANGED, RESTORE_UNFINISHED, IO_ERROR, CORRUPT */
export async function restoreArchive(options: RestoreOptions): Promise<RestoreReport> {
  if (options.isManifestOnly) return await restoreManifests(options);
  const [first, ...otherTiers] = await withAppendedSegments(tiersOf(options), options.clock, (tiers) =>
    withHiddenTransactions(tiers, options.clock),
  );
  return await restoreManifests({ ...options, ...first, otherTiers });
}

async function restoreManifests(options: RestoreOptions): Promise<RestoreReport> {
  const { meta, random } = options;
  options.missing?.(missingRanges(tiersOf(options)));
  const schemaRows = await readSchemas(tiersOf(options));
  const isResuming = await begin(options);
  const tiers: AdoptedTier[] = [];
  for (const tier of tiersOf(options)) tiers.push(await adoptTier({ ...options, ...tier }));
  const lost = new Set(tiers.flatMap((tier) => [...tier.lost]));
  options.missing?.(missingRanges(tiers, lost));
  const tierOf = tierLookup(tiers);
  const joined = joinTiers(tiers, ({ id }) => !lost.has(id));
  const scanner = new SegmentScanner((segment) => tierOf(segment).reader, options.skipsScan);
  const archived = joined.map(({ topic }) => topic);
  const hidden = await hidePartialTransactions(archived, scanner, options.clock);
  if (scanner.damaged.size > 0) options.missing?.(missingRanges(tiers, new Set([...lost, ...scanner.damaged])));
  await skipIds(options, skipsFor('archive'), schemaRows);
  const schemas = [...schemaRows.keys()].filter((key) => key.startsWith(`${SCHEMAS}id/`)).length;
  const topics: RestoredTopic[] = [];
  for (const { topic, newest } of joined) {
    options.progress?.('topics', topics.length, joined.length);
    const now = options.clock.wall();
    const elapsedMs = now - newest.manifest.writtenAt;
    const settings = settingsFor(topic, newest.instance, options);
    const chains = Array.from({ length: topic.shardCount }, (_, shard) => {
      const found = topic.shards.find((candidate) => candidate.shard === shard);
      const { segments, ...findings } = (found && hidden.get(found)) ?? { segments: [] };
      const whole = found && { ...found, segments };
      const chain = restoredChain(whole, { topicId: topic.id, shard, now, elapsedMs, engine: settings.engine, tierOf });
      return { ...chain, head: { ...chain.head, expiry: expiryOf(settings) }, ...findings };
    });
    const changed = changedSettings(topic.settings, settings);
    const followsDefault = followsDefaultEngine(topic, options);
    const hold = getTopicHold(topic);
    topics.push({
      name: topic.name,
      engine: settings.engine,
      ...(followsDefault && { followsDefault }),
      ...(hold && { heldFor: hold.name }),
      shards: chains.map(reportOf),
      ...(changed.length > 0 && { changed }),
    });
    if (isResuming && (await meta.get(topicKey(topic.name))) !== undefined) continue; // created by the previous attempt
    for (const chain of chains) await writeChain(options, chain);
    const annotations = {
      ...topic.annotations,
      ...restoreAnnotations(chains.map(({ head }) => head.reserved)),
      ...restoreTimeAnnotation(options.clock.wall()),
    };
    await putTopic(options, { ...topic, settings, annotations }, followsDefault);
  }
  // last, so that a restore that is refused discards nothing
  for (const { reader, instance, toDiscard } of tiers)
    if (toDiscard.length > 0) await reader.discard?.(metaOfInstance(meta, instance), toDiscard);
  await meta.commit({ id: random.uuid(), deletes: [RESTORE_MARKER_KEY] });
  const discarded = tiers.reduce((sum, { toDiscard }) => sum + toDiscard.length, 0);
  return {
    topics,
    ...(schemas > 0 && { schemas }),
    ...(options.erasesUnlisted === true && { discarded }),
    ...(scanner.unchecked.size > 0 && { unchecked: [...scanner.unchecked] }),
  };
}

function tiersOf({ reader, manifest, instance, otherTiers = [] }: RestoreOptions): Tier[] {
  return [{ reader, manifest, instance }, ...otherTiers];
}

/** @returns whether this resumes an earlier attempt at the same restore. */
async function begin(options: RestoreOptions): Promise<boolean> {
  const { meta, manifest, instance, reader } = options;
  const { number } = manifest.additions ?? manifest;
  const { earlier, mark } = await beginRestore(options, { cluster: reader.cluster, manifest: number, instance });
  if (earlier !== undefined) return true;
  // a restore may be repeated in order to add `erasesUnlisted`
  const isRepeated = options.erasesUnlisted === true && (await wasJustRestored(options));
  for (const { name } of tiersOf(options).flatMap((tier) => tier.manifest.topics))
    if (!isRepeated && (await meta.get(topicKey(name))) !== undefined)
      throw new StorageError('TOPIC_EXISTS', `topic ${name} already exists`, {
        hint: 'Restore into a new data directory, specified with --data',
      });
  await mark();
  return isRepeated;
}

/** Whether these manifests have been restored, and the new cluster has written none since. */
async function wasJustRestored(options: RestoreOptions): Promise<boolean> {
  for (const { instance, manifest } of tiersOf(options)) {
    const found = await options.meta.get(manifestKey(instance));
    const newest = found && manifestRowCodec.decode(found.value, found.key).durable.at(-1);
    if (newest?.digest !== RESTORED_DIGEST || newest.writtenAt !== manifest.writtenAt) return false;
  }
  return true;
}

async function adoptTier(options: RestoreOptions): Promise<AdoptedTier> {
  const { meta, reader, manifest, instance } = options;
  // take over the store before listing it, so that its former cluster can no longer delete anything
  const incarnation = await takeOverStore(options);
  const toDiscard: OrphanObject[] = [];
  const lost = await findLostSegments(options, (object) => {
    options.stray?.(object);
    if (options.erasesUnlisted === true && reader.discard !== undefined) toDiscard.push(object);
  });
  const segments = segmentsIn(manifest).filter(({ id }) => !lost.has(id));
  for (let at = 0; at < segments.length; at += ADOPT_BATCH_SIZE) {
    if (at > 0) options.progress?.('segments', at, segments.length);
    await reader.adopt(metaOfInstance(meta, instance), segments.slice(at, at + ADOPT_BATCH_SIZE));
  }
  return { reader, manifest, instance, incarnation, lost, toDiscard };
}

/** A listing may lag, so an object that it lacks counts as lost only if it cannot be opened either. */
export async function findLostSegments(
  { reader, manifest }: Tier,
  stray: RestoreOptions['stray'],
): Promise<Set<string>> {
  const { strays, missing } = compareObjects(reader, manifest);
  for await (const object of strays) stray?.(object);
  const unlisted = withKept(manifest).filter(({ place }) => missing.has(reader.objectOf(place)));
  const gone = new Set<string>();
  const probe = async ({ id, place }: ArchivedSegment): Promise<void> => {
    try {
      await (await reader.openReader(place)).close();
    } catch (error) {
      if (isStorageError(error, 'SEGMENT_LOST')) gone.add(id);
      // a corrupt segment still exists; its readers get the error
      else if (!isStorageError(error, 'CORRUPT')) throw error;
    }
  };
  for (let at = 0; at < unlisted.length; at += OPEN_CONCURRENCY)
    await Promise.all(unlisted.slice(at, at + OPEN_CONCURRENCY).map(probe));
  return gone;
}

/** Locks the store's former cluster out. @returns the instance's incarnation */
export async function takeOverStore(store: Tier & MetaWriter): Promise<string> {
  const { incarnation } = await store.reader.adopt(metaOfInstance(store.meta, store.instance), []);
  await putManifestRow(store);
  return incarnation;
}

/**
 * Continues a store's manifests: adopts the kept segments, and makes the next number higher than that of any document
 * in the store, finished or not.
 */
export async function putManifestRow({ meta, random, reader, manifest, instance }: Tier & MetaWriter): Promise<void> {
  await adoptKept({ meta, random }, { reader, manifest, instance });
  const numbers = await manifestNumbers(reader);
  const { number, pages, writtenAt, additions } = manifest;
  const next = Math.max(additions?.number ?? number, ...numbers.slice(-1)) + 1;
  const row: ManifestRow = {
    next,
    era: next,
    durable: [{ number, pages, writtenAt, digest: RESTORED_DIGEST }],
    cleared: numbers[0] ?? Math.max(1, number),
    ...(additions && { added: additions }),
  };
  await meta.commit({
    id: random.uuid(),
    puts: [{ key: manifestKey(instance), value: manifestRowCodec.encode(row) }],
  });
}

function followsDefaultEngine({ name, settings }: ArchivedTopic, options: RestoreOptions): boolean {
  const { engines, policy, defaultEngine } = options;
  if (policy === undefined || settings.engine !== IMPLICIT_JOURNAL || engines.has(IMPLICIT_JOURNAL)) return false;
  const resolved = resolveSettings(name, {}, policy);
  return resolved.settings.engine === defaultEngine && resolved.origins.engine === 'default';
}

export async function putTopic(
  { meta, random }: MetaWriter,
  topic: ArchivedTopic,
  followsDefault: boolean,
  edit = (row: TopicRow): TopicRow => row,
): Promise<void> {
  const { id, name, shardCount, annotations } = topic;
  const unset = followsDefault && { engine: null, engineSettings: null };
  const { shards: _fixed, ...overrides } = mergeOverrides(
    {},
    { ...topic.settings, ...unset, ...(annotations && { annotations }) },
  );
  const mutation: MetaMutation = {
    id: random.uuid(),
    guards: [{ key: topicKey(name), revision: 0 }],
    puts: [
      { key: topicKey(name), value: topicCodec.encode(edit({ id, name, shards: shardCount, overrides })) },
      { key: liveKey(id), value: new Uint8Array(0) },
    ],
  };
  const result = await meta.commit(mutation);
  if (!result.ok) throw new StorageError('TOPIC_EXISTS', `topic ${name} already exists`);
}

/**
 * Keeps the settings that were in effect, so that the new cluster's rules (a shorter retention, for instance) do not
 * affect restored data.
 */
function settingsFor({ id, settings }: ArchivedTopic, newest: string, options: RestoreOptions): TopicSettings {
  const { engines, defaultEngine } = options;
  const renamed = (name: string): string | undefined =>
    tiersOf(options).find(({ manifest }) => manifest.instance === name)?.instance ??
    (engines.has(name) ? name : undefined);
  const known = renamed(settings.engine);
  const engine = known ?? defaultEngine;
  const stores = tiersOf(options).filter(({ manifest }) => manifest.topics.some((topic) => topic.id === id));
  const archives = [newest, ...stores.map(({ instance }) => instance)].filter((name) => name !== engine);
  // archived data stays in a store with manifests until the setting is changed
  const needsNoArchive = settings.archive.to === NO_ARCHIVE && stores.some(({ instance }) => instance === engine);
  const to = renamed(settings.archive.to) ?? (needsNoArchive ? undefined : archives[0]) ?? NO_ARCHIVE;
  const tiers = settings.archive.tiers?.map((tier) => ({ ...tier, to: renamed(tier.to) ?? tier.to }));
  const store = settings.table?.to && renamed(settings.table.to);
  const wanted = {
    ...settings,
    ...(store && { table: { ...settings.table, to: store } }),
    engine,
    engineSettings: known === undefined ? {} : settings.engineSettings,
    archive: { ...settings.archive, to, ...(tiers && { tiers }) },
  };
  return usableSettings(wanted, engines);
}

export function reportOf({
  topicId: _,
  shard,
  head,
  rows,
  ...findings
}: ChainPlan & Pick<RestoredShard, 'hiddenFrom' | 'unverified'>): RestoredShard {
  const sealedRows = rows.filter(({ state }) => state === 'SEALED');
  return {
    shard,
    logStart: head.logStart,
    next: head.reserved,
    segments: sealedRows.length,
    bytes: sealedRows.reduce((sum, row) => sum + row.bytes, 0),
    holes: rows.filter(({ state }) => state === 'LOST').map(({ base, end }) => ({ base, end })),
    ...findings,
  };
}
