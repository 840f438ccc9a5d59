/** Says what a deletion, a purge or a change of settings would destroy, and whether a backup can bring it back. */

import type { Shard, Topic, TopicSettings } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import { formatUnit } from '@robustmq/core/internal/cli';
import { Pace, settlesWithin } from '@robustmq/core/internal/runtime';
import { type DeletingChange, deletingChanges, instancesOf, valueAt } from '@robustmq/core/internal/settings';
import { canUndo, knownRetentions, readReferences } from '@robustmq/core/internal/shard';
import { originalOf } from '@robustmq/core/internal/topics';
import type { AdminContext } from '../../admin/context.ts';
import { roughSize } from '../../cli/progress.ts';
import { pluralize } from '../cost/format.ts';
import type { QueueRow } from '../queues/queue-row.ts';
import { NodeSnapshots } from '../snapshots/node-snapshots.ts';
import { healthWarnings } from '../topics/move-warnings.ts';
import { type Loss, lossByChange, lossOfNewest } from './shard-loss.ts';

/** For the shards, and again for the backup. A deletion must not wait for what is down. */
const TIMEOUT_MS = 2000;
const SHARDS_AT_ONCE = 16;
/** A topic that these lack is in no older snapshot either, unless some are damaged. */
const MAX_SNAPSHOTS = 2;
const NONE_NOW = 'No stored record goes now.';

export interface EffectsJson {
  /**
   * What goes, now or later. Upper limits, because they count offsets, and holds may keep some. Absent if the shards
   * could not be read.
   */
  readonly records?: number;
  readonly bytes?: number;
  /** Whether a snapshot can bring those records back. Absent if none go. */
  readonly backup?: 'yes' | 'partly' | 'no' | 'unknown';
  /** The changed settings that can delete. */
  readonly changes: readonly SettingChange[];
  /** The same in sentences. */
  readonly lines: readonly string[];
  /** Set if new settings delete something, or if the node could not tell. */
  readonly needsConfirmation?: true;
  /** New engines that take no records now. */
  readonly warnings?: readonly string[];
}

/** `was` is the value that `topic alter` needs to undo the change. */
interface SettingChange {
  readonly setting: string;
  readonly was: string;
  readonly now: string;
}

type Backup = readonly [NonNullable<EffectsJson['backup']>, text: string];

interface Removal {
  lossOf(shard: Shard): Promise<Loss>;
  /** It keeps nothing for snapshots. */
  readonly erases?: boolean;
  readonly isDeleted?: boolean;
  /** How long `topic restore` can undo it; 0: not at all. */
  readonly undoMs?: number;
  /** The number of messages that a purge removes. */
  readonly purged?: number;
  /** The shards whose durable readers have not answered. */
  readonly unanswered?: ReadonlySet<Shard>;
}

export async function deletionEffects(context: AdminContext, topic: Topic, erases: boolean): Promise<EffectsJson> {
  const undoMs = erases ? 0 : await undoTime(context, topic);
  const [inLog, ...others] = await Promise.all([
    effectsOnLog(context, topic, { lossOf: (shard) => lossOfNewest(shard, Infinity), erases, isDeleted: true, undoMs }),
    ...context.topicExtensions.map((extension) => extension.deletionLoss?.(topic, undoMs > 0)),
  ]);
  const outside = others.filter((loss) => loss !== undefined);
  if (outside.length === 0) return inLog;
  const more = outside.reduce((sum, { records = 0 }) => sum + records, 0);
  return {
    ...inLog,
    ...(inLog.records !== undefined && { records: inLog.records + more }),
    ...(more > 0 && { backup: backupWithLossOutside(inLog) }),
    ...(outside.some(({ records }) => records === undefined) && { backup: 'unknown' }),
    lines: [...(inLog.records === 0 ? [] : inLog.lines), ...outside.flatMap(({ lines }) => lines)],
  };
}

/** The effects of new settings on the log, and on what other features keep for the topic. */
export async function changeEffects(
  context: AdminContext,
  topic: Topic,
  changed: Topic,
  erases = false,
): Promise<EffectsJson> {
  const [deleting, after] = [deletingChanges(topic, changed), changed.settings];
  const ofLog = deleting.filter(({ setting }) => !setting.startsWith('table.'));
  const unanswered = new Set<Shard>();
  // compaction and expiry rewrite segments, so only a snapshot has their records
  const limits = ofLog.filter(({ takes }) => takes !== 'owed');
  const takesOldest = limits.length > 0 && limits.every(({ takes }) => takes === 'old' || takes === 'excess');
  const undoMs = takesOldest ? await undoTime(context, topic) : 0;
  const lossOf = (shard: Shard): Promise<Loss> => lossByChange(context, shard, ofLog, after, unanswered);
  const [inLog, ...others] = await Promise.all([
    ofLog.length > 0 ? effectsOnLog(context, topic, { lossOf, erases, unanswered, undoMs }) : noEffects(NONE_NOW),
    ...context.topicExtensions.map((extension) => extension.losses?.(topic, after, deleting)),
  ]);
  const outside = others.flatMap((lines) => lines ?? []);
  const listed = outside.length > 0 ? deleting.filter(({ setting }) => setting !== 'table.to') : ofLog;
  const changes = [...new Map(listed.map((one) => [one.setting, one])).values()].map((one) => ({
    setting: one.setting,
    was: valueText(topic.settings, one),
    now: valueText(after, one),
  }));
  const backup = outside.length === 0 ? inLog.backup : backupWithLossOutside(inLog);
  const warnings = healthWarnings(context, topic.settings, after);
  return {
    ...inLog,
    ...(backup !== undefined && { backup, needsConfirmation: true }),
    changes,
    lines: [
      ...changes.map(({ setting, was, now }) => `${setting} changes from ${was} to ${now}.`),
      ...(ofLog.length === 0 && outside.length > 0 ? [] : inLog.lines),
      ...outside,
    ],
    ...(warnings.length > 0 && { warnings }),
  };
}

export async function purgeEffects(
  context: AdminContext,
  { resource, topics, ready }: QueueRow,
  retried: number,
): Promise<EffectsJson> {
  const [topic, messages] = [context.storage().topic(topics[0] ?? ''), pluralize(ready, 'message')];
  if (retried > 0)
    return noEffects(
      `The group skips up to ${messages}, which stay in their topics. It keeps ${pluralize(retried, 'retried dead letter')}.`,
    );
  if (resource.type === 'group') return noEffects(`The group skips ${messages}. They stay in their topics.`);
  if (ready === 0) return noEffects('No message is ready.');
  // a queue does not report where its ready messages are, so they are taken to be the newest
  const lossOf = (shard: Shard): Promise<Loss> => lossOfNewest(shard, ready);
  if (topic !== undefined) return await effectsOnLog(context, topic, { lossOf, purged: ready });
  const lines = [`This removes ${messages}.`, 'No backup can bring them back: the queue is only in memory.'];
  return { records: ready, backup: 'no', changes: [], lines };
}

/** What the erasure of a name gives up of topics that are deleted already. */
export async function keptEffects({ storage }: AdminContext, name: string): Promise<EffectsJson | undefined> {
  const { environment, services } = storage();
  const deleted = (await services.keptTopics.list(name)).filter(({ state }) => state !== 'removed');
  let bytes = (await readReferences(environment.meta))
    .filter(({ reference: { kept, isReleased } }) => kept?.name === name && !isReleased)
    .filter(({ reference }) => !deleted.some(({ row }) => row.id === reference.topicId))
    .reduce((sum, { reference }) => sum + reference.row.bytes, 0);
  for (const kept of deleted) bytes += (await services.keptTopics.amountOf(kept)).bytes;
  const line = `This erases ${roughSize(bytes)} of records with this name that were deleted earlier.`;
  return bytes > 0 || deleted.length > 0 ? { bytes, backup: 'no', changes: [], lines: [line] } : undefined;
}

async function effectsOnLog(context: AdminContext, topic: Topic, removal: Removal): Promise<EffectsJson> {
  const { clock } = context;
  const ended = new AbortController();
  const inTime = async <T>(work: Promise<T>): Promise<T | undefined> =>
    (await settlesWithin(clock, TIMEOUT_MS, work).catch(() => false)) ? await work : undefined;
  const lossOf = (shard: Shard): Promise<Loss> => {
    ended.signal.throwIfAborted();
    return removal.lossOf(shard);
  };
  try {
    const losses = await inTime(new Pace(clock).map(context.storage().shards(topic), lossOf, SHARDS_AT_ONCE));
    if (losses === undefined) {
      const why = removal.unanswered?.size ? "the topic's durable readers do not answer" : 'a shard does not answer';
      return { changes: [], backup: 'unknown', lines: [`Could not tell which records go: ${why}.`] };
    }
    const stored = countFrom(losses, []);
    if (stored === 0) return noEffects(NONE_NOW);
    const records = removal.purged ?? stored;
    const bytes = Math.round(losses.reduce((sum, loss) => sum + loss.bytes, 0) * (records / stored));
    const found = await inTime(backupOf(context, topic, losses, removal, ended.signal));
    const [backup, text] = found ?? ['unknown', 'Could not tell whether a snapshot has them.'];
    const later = countFrom(
      losses,
      losses.map(({ laterFrom }) => laterFrom),
    );
    const amount = removal.purged
      ? `This removes ${pluralize(records, 'message')} (about ${roughSize(bytes)}).`
      : deletionText(records, later, bytes);
    const { reader } = losses.find((loss) => loss.reader !== undefined) ?? {};
    const owed = reader ? [`Unlike the built-in retention, this one does not wait for readers such as ${reader}.`] : [];
    return { records, bytes, backup, changes: [], lines: [...owed, amount, text] };
  } finally {
    ended.abort();
  }
}

async function undoTime({ storage, clock }: AdminContext, topic: Topic): Promise<number> {
  const { environment } = storage();
  const isShort = instancesOf(topic.settings).some((instance) => environment.shortage.affectsOnAnyNode(instance));
  if (isShort || !canUndo(environment, topic)) return 0;
  const keepMs = environment.keepTime.refresh();
  return (await settlesWithin(clock, TIMEOUT_MS, keepMs).catch(() => false)) ? await keepMs : 0;
}

function backupWithLossOutside({ backup = 'no' }: EffectsJson): Backup[0] {
  return backup === 'yes' ? 'partly' : backup;
}

function noEffects(line: string): EffectsJson {
  return { records: 0, bytes: 0, changes: [], lines: [line] };
}

function valueText(settings: TopicSettings, { setting, unit }: DeletingChange): string {
  const value = valueAt(settings, setting);
  return unit === undefined ? String(value) : formatUnit(unit, Number(value ?? -1));
}

function deletionText(records: number, later: number, bytes: number): string {
  const upTo = (count: number): string => `This deletes up to ${pluralize(count, 'record')}`;
  if (later === 0) return `${upTo(records)} (${roughSize(bytes)}).`;
  if (later === records) return `${upTo(records)} (${roughSize(bytes)}) later. ${NONE_NOW}`;
  return `${upTo(records - later)} now, and ${later} more later (${roughSize(bytes)} in all).`;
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
  { erases, isDeleted, undoMs }: Removal,
  signal: AbortSignal,
): Promise<Backup> {
  if (undoMs)
    return ['yes', `To undo it within ${formatUnit('ms', undoMs)}: robust-server topic restore ${topic.name}`];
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
      const newer = countFrom(losses, stableEndsOf(saved));
      if (newer === countFrom(losses, [])) break;
      const command = `robust-server topic restore ${saved.name} --at ${at}${as === saved.name ? '' : ` --as ${as}`}`;
      const which = newer === 0 ? 'them back' : `back all but the newest ${pluralize(newer, 'record')}`;
      return [newer === 0 ? 'yes' : 'partly', `A snapshot can bring ${which}: ${command}`];
    }
    return ['no', 'No backup can bring them back: they are newer than the last snapshot.'];
  });
}
