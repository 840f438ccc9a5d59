/** Runs a dry run of a restore on a live cluster's stores, and compares it with Meta. See decision 101. */

import { firstAppendAt, segmentCodec } from '../chain/chain.ts';
import { headsOf } from '../chain/read-chains.ts';
import type { ArchiveReader } from '../engine.ts';
import { rowsOf } from '../meta/rows-of.ts';
import { isStorageError, RobustError } from '../runtime/errors.ts';
import type { Logger, Random } from '../runtime/world.ts';
import { instancesOf } from '../settings/tiers.ts';
import type { Topic } from '../topic.ts';
import type { TopicTable } from '../topics/table.ts';
import { acknowledgedEnds, type EndsOptions } from './acknowledged-ends.ts';
import { isCopy } from './additions-writer.ts';
import { manifestToRestore } from './appended-segments.ts';
import { shardNameOf } from './chains.ts';
import { dryRunRestore } from './dry-run.ts';
import { joinTiers } from './join-tiers.ts';
import type { LinkedTopics } from './linked-topics.ts';
import type { ArchivedSegment } from './manifest.ts';
import { ManifestLedger } from './manifest-ledger.ts';
import { isNewestLost, MANIFEST_ROWS, manifestRowCodec } from './manifest-row.ts';
import type { MissingRange } from './missing-ranges.ts';
import { manifestNumbers } from './open-archive.ts';
import type { RestoreOptions } from './restore.ts';
import type { SchemaCopies } from './schema-copies.ts';
import { overlap } from './shard-scan.ts';

export interface ForecastOptions extends EndsOptions {
  readonly table: Pick<TopicTable, 'all' | 'byId'>;
  readonly linked: LinkedTopics;
  readonly schemas: SchemaCopies;
  readonly random: Random;
  readonly logger: Logger;
}

export interface TopicForecast {
  readonly id: string;
  readonly topic: string;
  /** Whether it has records that no manifest lists yet, which may already be archived. */
  readonly isBehind: boolean;
  /** At most 100. A range that a store should have has `lostSince`, the wall time of its oldest segment. */
  readonly missing: readonly (MissingRange & { readonly lostSince?: number })[];
  readonly hidden: readonly { readonly shard: number; readonly from: number }[];
  /** Why more may be missing or hidden. */
  readonly unknown?: string;
}

type Tier = Pick<RestoreOptions, 'reader' | 'manifest' | 'instance'>;
type Open = (instance: string) => Promise<ArchiveReader>;

/** The markers of a transaction are written one after another, by nodes whose clocks differ. */
const MARKER_SKEW_MS = 60_000;
const MAX_SCAN_BYTES = 2 ** 30;
const MAX_RANGES = 100;
export const UNREADABLE_APPENDS = 'a write-ahead object cannot be read';

/** A range may be missing only because its object was replaced meanwhile, so the caller must confirm it. */
export async function forecastRestore(options: ForecastOptions, open: Open): Promise<TopicForecast[]> {
  const { table, linked, clock } = options;
  const now = Math.floor(clock.wall());
  const ends = await acknowledgedEnds(options);
  const { tiers, outdated, unreadable } = await readStores(options, open);
  const rows = Map.groupBy(await liveSegments(options, tiers, outdated), ({ topicId }) => topicId);
  const unlistedSince = new Map(
    [...rows].map(([id, own]) => [id, oldest(own.flatMap((row) => row.unlistedSince ?? []))]),
  );
  const sinceOf = (topicId: string): number =>
    linked.groupOf(topicId).reduce((at, { id }) => Math.min(at, unlistedSince.get(id) ?? at), now);
  const { report, missing, unread } = await dryRun(options, tiers, sinceOf);

  const forecastOf = ({ id, name: topic, settings }: Topic): TopicForecast => {
    const stored = rows.get(id)?.filter(({ mustRestore }) => mustRestore) ?? [];
    // a restore cannot know what only a lost manifest or lost write-ahead objects had
    const tails = stored.flatMap(({ unlistedSince, shard, logStart, ...row }) => {
      if (unlistedSince !== undefined) return { topic, shard, base: row.base, end: row.end };
      const base = Math.max(row.base, logStart, report.get(topic)?.[shard]?.holes.at(-1)?.base ?? 0);
      const range = { topic, shard, base, end: Math.min(row.end, ends.get(id)?.[shard] ?? 0) };
      const isNew = range.end > base && !missing.get(topic)?.some((one) => one.shard === shard && overlap(one, range));
      return isNew ? range : [];
    });
    const dated = (range: MissingRange): TopicForecast['missing'][number] => {
      const candidates = range.lostFrom ? (rows.get(id) ?? []) : stored;
      const lost = candidates.filter((row) => row.shard === range.shard && overlap(row, range));
      return { ...range, ...(lost.length > 0 && { lostSince: oldest(lost.map(({ appendedAt }) => appendedAt)) }) };
    };
    return {
      id,
      topic,
      isBehind: Number.isFinite(unlistedSince.get(id)),
      missing: [...(missing.get(topic) ?? []), ...tails].slice(0, MAX_RANGES).map(dated),
      hidden:
        report.get(topic)?.flatMap(({ shard, hiddenFrom: from }) => (from === undefined ? [] : { shard, from })) ?? [],
      ...(linked.groupOf(id).some((one) => unread.has(one.id)) && {
        unknown: 'its transactions cost too much to read',
      }),
      ...(ends.get(id)?.includes(undefined) && { unknown: 'a shard is unavailable' }),
      ...(unreadable.has(settings.engine) && { unknown: UNREADABLE_APPENDS }),
    };
  };
  const isArchived = ({ name, settings }: Topic): boolean =>
    report.has(name) || instancesOf(settings).some((instance) => options.engines.get(instance)?.engine.shelf);
  return [...table.all()].filter(isArchived).map(forecastOf);
}

/** A store is `outdated` if it has lost the newest document that Meta knows of. */
async function readStores(options: ForecastOptions, open: Open) {
  const { meta, engines, table, schemas } = options;
  const used = [...table.all()].flatMap(({ settings }) => instancesOf(settings));
  const written = new Map(used.filter((name) => engines.get(name)?.engine.shelf).map((name) => [name, 0]));
  for await (const { key, value } of rowsOf(meta, MANIFEST_ROWS)) {
    const { durable, added } = manifestRowCodec.decode(value, key);
    const name = key.slice(MANIFEST_ROWS.length);
    if (engines.has(name) || used.includes(name))
      written.set(name, Math.max(durable.at(-1)?.number ?? 0, added?.number ?? 0));
  }
  const found = { tiers: [] as Tier[], outdated: new Set<string>(), unreadable: new Set<string>() };
  for (const [instance, newest] of written) {
    const store = await open(instance);
    const reader: ArchiveReader = {
      ...store,
      manifests: (page) => store.manifests({ ...page, newest }),
      readManifest: (number) =>
        store.readManifest(number).catch(async (error: unknown) => {
          // the error does not tell a missing document from an outage
          if (!(await manifestNumbers(reader)).includes(number)) await requestManifest(options, instance, newest);
          throw error;
        }),
    };
    const manifest = await manifestToRestore(reader, instance).catch(async (error): Promise<Tier['manifest']> => {
      if (isStorageError(error, 'CORRUPT')) await requestManifest(options, instance, newest);
      if (!(error instanceof RobustError && error.code === 'ARCHIVE_EMPTY')) throw error;
      return { number: 0, pages: 0, writtenAt: 0, cluster: '', instance, topics: [] };
    });
    if ((manifest.additions ?? manifest).number < newest) {
      found.outdated.add(instance);
      await requestManifest(options, instance, newest);
    }
    if (await reader.appendedAfter?.(manifest.number)) found.unreadable.add(instance);
    if (used.includes(instance)) await schemas.repair(instance, reader);
    found.tiers.push({ instance, manifest, reader });
  }
  return found;
}

/**
 * Has the controller write a full manifest, unless one has followed the document `checked`. Like any other manifest,
 * it is refused if another cluster has taken the store over.
 */
async function requestManifest(options: ForecastOptions, instance: string, checked: number): Promise<void> {
  const ledger = await ManifestLedger.read({ ...options, instance });
  const lost = ledger.row.durable.at(-1)?.number;
  if (lost === undefined || lost > checked || isNewestLost(ledger.row)) return;
  try {
    await ledger.change({ lost });
    options.logger.warn({ engine: instance }, 'a manifest is missing or damaged: a new one was requested');
  } catch (error) {
    // a document is being written, and the next check shows whether that was enough
    if (!isStorageError(error, 'META_GUARD_FAILED')) throw error;
  }
}

/** The segments in Meta, each with what the manifests say about it. */
async function liveSegments(
  { meta, clock, table }: ForecastOptions,
  tiers: readonly Tier[],
  outdated: ReadonlySet<string>,
) {
  const lastListed = new Map<string, ArchivedSegment | undefined>();
  for (const { topic } of joinTiers(tiers))
    for (const { shard, segments } of topic.shards) lastListed.set(`${topic.id}/${shard}`, segments.at(-1));
  const heads = await headsOf(meta);
  const found = [];
  for await (const { key, value } of rowsOf(meta, 'chain/')) {
    const row = segmentCodec.decode(value, key);
    const name = shardNameOf(key);
    const [topicId = '', shard] = name.split('/');
    const isOpen = row.state === 'OPEN' || row.state === 'RECOVERING';
    const end = isOpen ? Number.POSITIVE_INFINITY : row.end;
    const logStart = heads.get(name)?.logStart ?? 0;
    if ((!isOpen && row.state !== 'SEALED') || end <= logStart) continue;
    const last = lastListed.get(name) ?? { end: 0, appendMaxTs: 0 };
    const isAppended =
      !isCopy(row) && tiers.some((one) => one.instance === row.instance && one.reader.appendedSegments);
    const lacksManifest = !isOpen && outdated.has(row.instance);
    // only a segment of a topic with `within` has the time of its first record, and its copy spans one round
    const withinMs = table.byId(topicId)?.topic.settings.archive.within ?? Number.POSITIVE_INFINITY;
    const since = Math.max(row.firstAppendTs ?? firstAppendAt(row) - withinMs, last.appendMaxTs);
    const tail = end > last.end &&
      (lacksManifest || !isAppended) && { base: Math.max(row.base, last.end), unlistedSince: since };
    const facts = { appendedAt: firstAppendAt(row) || clock.wall(), mustRestore: isAppended || lacksManifest };
    found.push({ topicId, shard: Number(shard), logStart, base: row.base, end, ...facts, ...tail });
  }
  return found;
}

/** A transaction can be partial only if it committed after `sinceOf` its topics, so older segments are not read. */
async function dryRun({ engines, clock, random }: ForecastOptions, tiers: Tier[], sinceOf: (id: string) => number) {
  const skipped = new Set<string>();
  const unread = new Set<string>();
  let bytes = 0;
  for (const { instance, manifest } of tiers)
    for (const { id, shards } of manifest.topics) {
      const from = sinceOf(id) - MARKER_SKEW_MS;
      for (const segment of shards.flatMap(({ segments }) => segments))
        if (!segment.linked || segment.appendMaxTs < from) skipped.add(segment.id);
        else if (engines.get(instance)?.hasMinimumDuration || bytes + segment.bytes > MAX_SCAN_BYTES) {
          skipped.add(segment.id);
          unread.add(id);
        } else bytes += segment.bytes;
    }
  const [first, ...otherTiers] = tiers;
  let missing = new Map<string, MissingRange[]>();
  const report =
    first &&
    (await dryRunRestore({
      ...first,
      otherTiers,
      clock,
      random,
      engines,
      defaultEngine: first.instance,
      skipsScan: ({ id, linked }) => !linked || skipped.has(id),
      missing: (ranges) => {
        missing = Map.groupBy(ranges, ({ topic }) => topic);
      },
    }));
  return { report: new Map(report?.topics.map(({ name, shards }) => [name, shards])), missing, unread };
}

function oldest(times: readonly number[]): number {
  return times.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
}
