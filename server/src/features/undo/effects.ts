/** Says what a deletion, a purge or a change of settings would destroy, and whether a backup can bring it back. */
import { lagFrom, Pace, type SegmentInfo, type ShardOffsets, type Topic, type TopicSettings } from '@robustmq/core';
import { deletesMore, knownRetentions, originalOf, readReferences, settlesWithin } from '@robustmq/core/internal';
import { formatUnit } from '@robustmq/core/internal/cli';
import type { AdminContext } from '../../admin/context.ts';
import { roughSize } from '../../cli/progress.ts';
import { pluralize } from '../cost/format.ts';
import type { QueueRow } from '../queues/queue-row.ts';
import { NodeSnapshots } from '../snapshots/node-snapshots.ts';
import { healthWarnings } from '../topics/move-warnings.ts';
import type { SettingChange } from '../topics/topic-extension.ts';

/** For the shards, and again for the backup. A deletion must not wait for what is down. */
const TIMEOUT_MS = 2000;
/** Records that expire within this time count as deleted by the change. */
const SOON_MS = 60_000;
const SHARDS_AT_ONCE = 16;
/** A topic that these lack is in no older snapshot either, unless some are damaged. */
const MAX_SNAPSHOTS = 2;

export interface EffectsJson {
  /** Upper limits, because they count offsets, and holds may keep some. Absent if the shards could not be read. */
  readonly records?: number;
  readonly bytes?: number;
  /** Whether a snapshot can bring those records back. Absent if none go. */
  readonly backup?: 'yes' | 'partly' | 'no' | 'unknown';
  readonly changes: readonly SettingChange[];
  /** The same in sentences. Empty if the change destroys nothing. */
  readonly lines: readonly string[];
  /** Other reasons to ask first: records that go soon, and new engines that take no records now. */
  readonly warnings?: readonly string[];
}

/** The offsets of a shard up to `end` go. */
interface Loss {
  readonly offsets: ShardOffsets;
  readonly end: number;
  readonly bytes: number;
  /** The shard has more than a lowered `retention.bytes`, which deletes only whole, sealed segments. */
  readonly isOverLimit?: boolean;
}

const OVER_LIMIT =
  'A shard has more than retention.bytes, so its records go once their segment is sealed and that much more is written.';

type Backup = readonly [NonNullable<EffectsJson['backup']>, text: string];

/**
 * @param after undefined for a deletion or purge. @param erases the deletion keeps nothing for snapshots
 * @param purged the number of messages that a purge removes
 */
export async function effectsOf(
  context: AdminContext,
  topic: Topic,
  after: TopicSettings | undefined,
  erases: boolean,
  purged?: number,
): Promise<EffectsJson> {
  const { clock } = context;
  const changes = after === undefined ? [] : changesOf(topic, after);
  const lines = changes.map(changeText);
  if (after !== undefined && changes.length === 0) return { changes, lines };
  const ended = new AbortController();
  const inTime = async <T>(work: Promise<T>): Promise<T | undefined> =>
    (await settlesWithin(clock, TIMEOUT_MS, work).catch(() => false)) ? await work : undefined;
  try {
    const losses = await inTime(
      new Pace(clock).map(
        context.storage().shards(topic),
        async (shard) => {
          ended.signal.throwIfAborted();
          const offsets = await shard.offsets();
          const all = (await shard.segments()).filter(
            ({ state, end = Infinity }) => (state === 'SEALED' || state === 'OPEN') && end > offsets.logStart,
          );
          // a queue does not report where its ready messages are, so they are taken to be the newest
          if (purged) return between(offsets, all, offsets.committed - purged, offsets.committed);
          // the expiry is judged apart, because it goes by the records' own timestamps
          const { messageTtlMs: ttlMs = -1 } = after ?? {};
          const before = after ? { ...topic.settings, messageTtlMs: ttlMs } : topic.settings;
          const loss = lossIn(offsets, all, before, after, clock.wall());
          if (!after || !deletesMore(topic, { settings: before })) return loss;
          const kept = await shard.offsetForTimestamp(Math.max(0, Math.floor(clock.wall() + SOON_MS - ttlMs)));
          return between(offsets, all, 0, Math.max(loss.end, kept?.offset ?? offsets.committed));
        },
        SHARDS_AT_ONCE,
      ),
    );
    if (losses === undefined)
      return {
        changes,
        backup: 'unknown',
        lines: [...lines, 'Could not tell which records go: a shard does not answer.'],
      };
    const stored = countFrom(losses, []);
    if (stored === 0) {
      const none = { records: 0, bytes: 0, changes, lines: [...lines, 'No stored record goes now.'] };
      const isSoon = losses.some(({ isOverLimit }) => isOverLimit);
      return isSoon ? { ...none, lines: [...none.lines, OVER_LIMIT], warnings: [OVER_LIMIT] } : none;
    }
    const records = purged ?? stored;
    const bytes = Math.round(losses.reduce((sum, loss) => sum + loss.bytes, 0) * (records / stored));
    const [backup, text] = (await inTime(
      backupOf(context, topic, losses, { erases, isDeleted: !after && !purged, signal: ended.signal }),
    )) ?? ['unknown', 'Could not tell whether a snapshot has them.'];
    const amount = purged
      ? `removes ${pluralize(records, 'message')} (about ${roughSize(bytes)})`
      : `deletes up to ${pluralize(records, 'record')} (${roughSize(bytes)})`;
    return { records, bytes, backup, changes, lines: [...lines, `This ${amount}.`, text] };
  } finally {
    ended.abort();
  }
}

/** The effects of new settings on the log, and on what other features keep for the topic. */
export async function changeEffects(
  context: AdminContext,
  topic: Topic,
  after: TopicSettings,
  erases: boolean,
): Promise<EffectsJson> {
  const inLog = await effectsOf(context, topic, after, erases);
  const losses = context.topicExtensions.flatMap((extension) => extension.loss?.(topic, after) ?? []);
  const warnings = [...(inLog.warnings ?? []), ...healthWarnings(context, topic.settings, after)];
  return {
    ...inLog,
    ...(losses.length > 0 && { backup: inLog.backup === 'yes' ? 'partly' : (inLog.backup ?? 'no') }),
    changes: [...inLog.changes, ...losses.flatMap(({ changes }) => changes)],
    lines: [...inLog.lines, ...losses.flatMap(({ changes, line }) => [...changes.map(changeText), line])],
    ...(warnings.length > 0 && { warnings }),
  };
}

export async function purgeEffects(context: AdminContext, { resource, topics, ready }: QueueRow): Promise<EffectsJson> {
  const [topic, messages] = [context.storage().topic(topics[0] ?? ''), pluralize(ready, 'message')];
  const none = (line: string): EffectsJson => ({ records: 0, bytes: 0, changes: [], lines: [line] });
  if (resource.type === 'group') return none(`The group skips ${messages}. They stay in their topics.`);
  if (ready === 0) return none('No message is ready.');
  if (topic !== undefined) return await effectsOf(context, topic, undefined, false, ready);
  const lines = [`This removes ${messages}.`, 'No backup can bring them back: the queue is only in memory.'];
  return { records: ready, backup: 'no', changes: [], lines };
}

/** What the erasure of a name gives up of topics that are deleted already. */
export async function keptEffects({ storage }: AdminContext, name: string): Promise<EffectsJson | undefined> {
  const bytes = (await readReferences(storage().environment.meta))
    .filter(({ reference: { kept, isReleased } }) => kept?.name === name && !isReleased)
    .reduce((sum, { reference }) => sum + reference.row.bytes, 0);
  const line = `This erases ${roughSize(bytes)} of records with this name that were deleted earlier.`;
  return bytes > 0 ? { bytes, backup: 'no', changes: [], lines: [line] } : undefined;
}

function changeText({ setting, was, now }: SettingChange): string {
  return `${setting} changes from ${was} to ${now}.`;
}

function changesOf({ settings, origins }: Topic, after: TopicSettings): EffectsJson['changes'] {
  const valuesOf = ({
    retention,
    messageTtlMs = -1,
    cleanup,
    minCompactionLagMs,
  }: TopicSettings): Record<string, string> => ({
    'retention.ms': formatUnit('ms', retention.ms),
    'retention.bytes': formatUnit('bytes', retention.bytes),
    messageTtlMs: formatUnit('ms', messageTtlMs),
    cleanup,
    ...(after.cleanup !== 'delete' && { minCompactionLagMs: formatUnit('ms', minCompactionLagMs) }),
  });
  const next = valuesOf(after);
  return Object.entries(valuesOf(settings)).flatMap(([setting, was]) =>
    was === next[setting] ? [] : { setting, was, now: next[setting] ?? '', wasOwn: origins[setting] === 'topic' },
  );
}

function lossIn(
  offsets: ShardOffsets,
  segments: SegmentInfo[],
  before: TopicSettings,
  after: TopicSettings | undefined,
  now: number,
): Loss {
  const { retention, cleanup, minCompactionLagMs } = after ?? before;
  const compactsSooner = cleanup !== 'delete' && minCompactionLagMs < before.minCompactionLagMs;
  const takes = !after || compactsSooner ? 'any' : deletesMore({ settings: before }, { settings: after });
  let [end, bytes, left] = [offsets.logStart, 0, segments.reduce((sum, one) => sum + one.bytes, 0)];
  const isOverLimit =
    takes === 'oldest' && retention.bytes !== before.retention.bytes && retention.bytes >= 0 && left > retention.bytes;
  for (const segment of segments.sort((a, b) => a.base - b.base)) {
    left -= segment.bytes;
    const isExpired = retention.ms >= 0 && (segment.appendedAt ?? now) + retention.ms < now + SOON_MS;
    const isExcess = retention.bytes >= 0 && left >= retention.bytes && segment.state === 'SEALED';
    if (takes !== 'any' && !(takes && (isExpired || isExcess))) break;
    [end, bytes] = [segment.end ?? offsets.committed, bytes + segment.bytes];
  }
  return { offsets, end, bytes, isOverLimit };
}

/** Takes the records to be of their segment's average size. */
function between(offsets: ShardOffsets, segments: readonly SegmentInfo[], from: number, end: number): Loss {
  const logStart = Math.max(offsets.logStart, from);
  const bytesOf = ({ base, end: to = offsets.committed, bytes }: SegmentInfo): number =>
    (bytes * Math.max(0, Math.min(to, end) - Math.max(base, logStart))) / Math.max(1, to - base);
  return { offsets: { ...offsets, logStart }, end, bytes: segments.reduce((sum, one) => sum + bytesOf(one), 0) };
}

/** The records that go, from these offsets on. */
function countFrom(losses: readonly Loss[], starts: readonly number[]): number {
  return losses.reduce(
    (sum, { offsets, end }, at) => sum + lagFrom(starts[at] ?? 0, { ...offsets, committed: end }),
    0,
  );
}

async function backupOf(
  context: AdminContext,
  topic: Topic,
  losses: readonly Loss[],
  { erases, isDeleted, signal }: { erases: boolean; isDeleted: boolean; signal: AbortSignal },
): Promise<Backup> {
  // no queue could be declared on a topic with the prefixes that AMQP uses for special names
  const as = isDeleted ? topic.name : `${topic.name.replace(/^amqp-[-.]+/, 'queue-').slice(0, 240)}-before`;
  const original = originalOf(topic);
  const { meta, shortage } = context.storage().environment;
  const snapshots = context.services.get(NodeSnapshots);
  if (!snapshots.hasLocation) return ['no', 'No backup can bring them back: no snapshot location is configured.'];
  const { newestFirst, stableEndsOf } = await import('@robustmq/core/internal/snapshot');
  return await snapshots.withStore(signal, async (store): Promise<Backup> => {
    let searched = 0;
    for await (const { folder, manifest, topics } of newestFirst(store, { meta, cluster: snapshots.cluster })) {
      const isBeforeRestore = original !== undefined && manifest.takenAt <= original.takenAt;
      const saved = topics.find(({ id }) => id === (isBeforeRestore ? original.id : topic.id));
      if (saved === undefined && ((original && !isBeforeRestore) || ++searched < MAX_SNAPSHOTS)) continue;
      if (saved === undefined) break;
      const leftOut = [...(await folder.segments(saved)).values()].flat().filter(({ archived }) => archived);
      const isLeftOut = leftOut.length > 0;
      const isKept =
        !leftOut.some(({ instance }) => shortage.isStoreFull(instance)) &&
        !(erases && saved.name === topic.name) &&
        (await knownRetentions(meta, saved.id, context.clock.wall())).length > 0;
      const at = new Date(manifest.takenAt).toISOString();
      if (isLeftOut && !isKept) return ['no', `The snapshot of ${at} cannot bring back those in an archive or bucket.`];
      if (isLeftOut && (await context.storage().findNodeWithout('kept-segments')) !== undefined)
        return ['unknown', 'Could not tell whether a snapshot keeps them: a node runs an older release.'];
      const newer = countFrom(losses, stableEndsOf(saved));
      if (newer === countFrom(losses, [])) break;
      const command = `robust-server topic restore ${saved.name} --at ${at}${as === saved.name ? '' : ` --as ${as}`}`;
      const which = newer === 0 ? 'them back' : `back all but the newest ${pluralize(newer, 'record')}`;
      return [newer === 0 ? 'yes' : 'partly', `A snapshot can bring ${which}: ${command}`];
    }
    return ['no', 'No backup can bring them back: they are newer than the last snapshot.'];
  });
}
