/**
 * With scheduled backups, a deleted topic keeps its row, its id and its shards, and only brokers no longer see it. Its
 * readers keep their state too, so an undo is one commit (docs/decisions/113-topic-restore.md).
 *
 *     deleted -> undone
 *             -> created again by a client: the shards continue at their ends -> undone
 *             -> created anew, too old, or erased: it moves to `deleting/`
 */

import { type Expiry, expiresSooner, expiryOf, widest } from '../chain/removals.ts';
import { deletingChanges } from '../settings/deletes-more.ts';
import { getTopicHold } from '../settings/hold.ts';
import { NO_MQTT_NAME } from '../settings/mqtt-name.ts';
import type { TopicPolicy } from '../settings/policy.ts';
import { alteredOverrides, RETENTION_ORIGIN_ANNOTATION } from '../settings/retention-origin.ts';
import { mergeOverrides, setAt, valueAt } from '../settings/settings.ts';
import type { Topic, TopicOverrides, UndoState } from '../topic.ts';
import { type TopicRow, topicOf } from './table.ts';

/** Unlike `undo`, it outlasts a restore from a snapshot, and the undo of a later removal. */
const EMPTIED_ANNOTATION = 'robust.emptied-at';
const LIMITS: readonly string[] = ['retention.ms', 'retention.bytes', 'messageTtlMs'];

/** The wall time of the latest deletion after which a client has created the topic again, unless that was undone. */
export function emptiedAt({ annotations }: Pick<TopicOverrides, 'annotations'> = {}): number {
  return Number(annotations?.[EMPTIED_ANNOTATION] ?? Number.NEGATIVE_INFINITY);
}

export function deletedRow(row: TopicRow, deletedAt: number): TopicRow {
  return { ...row, undo: { turn: 0, ...row.undo, deletedAt } };
}

/**
 * It keeps its shards and settings, so that its records stay where and as they are. Annotations belong to its users.
 * It loses limits below those of a new topic, because operators lower them to empty a topic before they delete it.
 * @param wanted what its creator asks for. @param isKept whether a removal at this time can still be undone
 */
export function recreatedRow(
  deleted: TopicRow,
  { shards: _, ...wanted }: TopicOverrides,
  policy: TopicPolicy,
  isKept: (at: number) => boolean,
): TopicRow {
  const { id, name, shards, lowered, undo: { turn = 0, deletedAt = 0, recreated, undone } = {} } = deleted;
  const { annotations: { [RETENTION_ORIGIN_ANNOTATION]: origin, ...own } = {}, ...settings } = deleted.overrides;
  const marks = { [EMPTIED_ANNOTATION]: `${deletedAt}`, ...(origin && { [RETENTION_ORIGIN_ANNOTATION]: origin }) };
  const kept = alteredOverrides({ ...settings, annotations: marks }, wanted);
  const topicWith = (overrides: TopicOverrides): Topic => topicOf({ id, name, shards, overrides }, policy);
  const lower = deletingChanges(topicWith(wanted), topicWith(kept))
    .filter(({ setting, takes }) => LIMITS.includes(setting) && takes !== 'owed')
    .map(({ setting }) => [setting, Number(valueAt(settings, setting))] as const);
  // what its first users had, and not what the first re-creation has left
  const earlier = recreated && isKept(recreated.deletedAt) ? recreated : { annotations: own, limits: {} };
  const limits = { ...Object.fromEntries(lower), ...earlier.limits };
  const overrides = alteredOverrides(kept, overridesOf(lower.map(([setting]) => [setting, null])));
  const undo = {
    turn: turn + 1,
    ...(undone && { undone }),
    recreated: { deletedAt, annotations: earlier.annotations, limits },
  };
  return { id, name, shards, overrides, lowered, undo };
}

/**
 * The row after an undo. Its retention is raised as far as needed to keep what comes back.
 * @param expiries those that applied before the removals
 */
export function undoneRow(
  row: TopicRow,
  times: NonNullable<UndoState['undone']>,
  expiries: readonly Expiry[],
  policy: TopicPolicy,
  isKept: (at: number) => boolean,
): TopicRow {
  const { turn = 0, recreated } = row.undo ?? {};
  const earlier = recreated && isKept(recreated.deletedAt) ? recreated : undefined;
  const limits = Object.entries(topicOf(row, policy).settings.protected ? {} : (earlier?.limits ?? {}));
  const unchanged = overridesOf(limits.filter(([setting]) => valueAt(row.overrides, setting) === undefined));
  const own = earlier ? alteredOverrides(beforeDeletion(earlier.annotations, row), unchanged) : row.overrides;
  const expiryWith = (changes: TopicOverrides): Expiry =>
    expiryOf(topicOf({ ...row, overrides: mergeOverrides(own, changes) }, policy).settings);
  const wanted = expiries.reduce(widest, expiryWith({}));
  const { oldest, ...lowered } = row.lowered ?? {};
  const undone = {
    ...row,
    overrides: own,
    lowered: oldest === undefined ? row.lowered : lowered,
    undo: { turn: turn + 1, undone: times },
  };
  if (!expiresSooner(wanted, expiryWith({}))) return undone;
  const inherited = expiryWith({ retention: { ms: null, bytes: null }, cleanup: null });
  const overrideOf = <T>(read: (expiry: Expiry) => T): T | null | undefined =>
    read(wanted) === read(expiryWith({})) ? undefined : read(wanted) === read(inherited) ? null : read(wanted);
  const [ms, bytes] = [overrideOf((one) => one.retention.ms), overrideOf((one) => one.retention.bytes)];
  // compaction deletes records itself, so it is only put back in place of the retention
  const cleanup = wanted.cleanup === 'compact' ? overrideOf((one) => one.cleanup) : undefined;
  const retention = { ...(ms !== undefined && { ms }), ...(bytes !== undefined && { bytes }) };
  return { ...undone, overrides: alteredOverrides(own, { retention, ...(cleanup !== undefined && { cleanup }) }) };
}

function overridesOf(values: readonly (readonly [path: string, value: number | null])[]): TopicOverrides {
  const overrides = {};
  for (const [path, value] of values) setAt(overrides, path, value);
  return overrides;
}

/**
 * A queue that has claimed the topic since keeps its claim. It owns the topic, and so trims it, only if a queue did
 * before. An annotation whose value is a queue's id says so.
 */
function beforeDeletion(earlier: TopicOverrides['annotations'] = {}, { overrides }: TopicRow): TopicOverrides {
  const { annotations: { [EMPTIED_ANNOTATION]: _, ...annotations } = {} } = overrides;
  const added = Object.fromEntries(Object.entries(annotations).filter(([key]) => !(key in NO_MQTT_NAME)));
  const [queue, earlierQueue] = [added, earlier].map(
    (stored) => getTopicHold({ annotations: stored as Record<string, string> })?.id, // stored, so no null
  );
  if (queue === undefined) return { ...overrides, annotations: { ...added, ...earlier } };
  const passedOn = Object.entries(earlier).map(([key, value]) => [key, value === earlierQueue ? queue : value]);
  const claim = Object.entries(added).filter(([, value]) => value !== queue);
  return { ...overrides, annotations: Object.fromEntries([...passedOn, ...claim]) };
}
