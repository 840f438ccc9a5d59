/**
 * A queue claims its topic through topic annotations: a hold, which keeps the messages that the queue still needs, and
 * a guard, which enforces the queue's limits on all writers. The settings of a topic that is in use are not changed.
 */
import { isDeepStrictEqual } from 'node:util';
import { holdsEarlyDeadLetters, LEAVES_QUEUE_ANNOTATION } from '@robustmq/broker-common/internal/queue';
import {
  CREATED_FOR_ANNOTATION,
  configurationOf,
  DELETED_QUEUE,
  DERIVED_PREFIX,
  FOLLOWS_ANNOTATION,
  isSharedByName,
  MAX_PRIORITY_ANNOTATION,
  SHARED_TOPIC,
  TEMPORARY_ANNOTATION,
} from '@robustmq/broker-common/internal/topics';
import type { Shard, StorageAdapter, Topic, TopicOverrides, TopicSettings } from '@robustmq/core';
import { lagFrom } from '@robustmq/core/internal/broker';
import {
  DURABLE_ANNOTATION,
  getTopicHold,
  holdAnnotations,
  QUEUE_NAME_ANNOTATION,
} from '@robustmq/core/internal/settings';
import type { QueueIdentity } from '../model/stored-queue.ts';
import { retentionForClaim, retentionToRestore, SUSPENSION_ANNOTATION } from '../stored/replaced-settings.ts';
import { NEVER, type QueueRules, refusesWhenFull } from './rules.ts';
import type { QueueSpec } from './spec.ts';

/** On the topic of a deleted queue: the offset at which a later stream begins. Other shards add `.INDEX`. */
const STREAM_START_ANNOTATION = 'amqp.stream-start';
const GUARDED_ANNOTATION = 'robust.guarded';
const LARGE_MESSAGES_ANNOTATION = 'robust.large-messages';
/** Set on a claimed topic that outlives its queue. The value is {@link QueueSpec.broker}. */
const BROKER_ANNOTATION = 'amqp.broker';
/** What an archive keeps. The rest of a claim needs a running queue: without one, a guard would refuse all writes. */
const ARCHIVED = [
  CREATED_FOR_ANNOTATION,
  SUSPENSION_ANNOTATION,
  LARGE_MESSAGES_ANNOTATION,
  DURABLE_ANNOTATION,
  QUEUE_NAME_ANNOTATION,
  TEMPORARY_ANNOTATION,
];
const LIMITS = ['ms', 'bytes'] as const;
const UNLIMITED = { ms: -1, bytes: -1 } as const;
/** The hold of a stream that leaves its retention to the topic. */
const NOTHING = { ms: 0, bytes: 0 } as const;

type Annotations = NonNullable<TopicOverrides['annotations']>;
type Retention = NonNullable<TopicOverrides['retention']>;

/** Whether the topic was created for this queue. Otherwise it existed before, and outlives the queue. */
export function isCreatedFor(topic: Topic, { id }: QueueIdentity): boolean {
  return topic.annotations?.[CREATED_FOR_ANNOTATION] === id;
}

/** If the topic was restored from an archive and still waits for its queue: the offsets at which that queue starts. */
export function restoredStarts(topic: Topic): readonly number[] | undefined {
  const hold = getTopicHold(topic);
  return hold?.isRestored ? (hold.from ?? []) : undefined;
}

/** Whether `topic restore` has undone the topic's removals, and it has not been deleted since. */
export function isUndone(topic: Topic | undefined): boolean {
  return topic?.undo !== undefined && topic.undo.recreated === undefined;
}

/** The retention that a queue needs from its topic. */
export function retentionOf({ type, maxAgeMs, maxBytes }: QueueRules): TopicSettings['retention'] {
  const limit = (value: number): number => (type !== 'stream' || value === NEVER ? -1 : value);
  return { ms: limit(maxAgeMs), bytes: limit(maxBytes) };
}

/** Whether a new queue would keep records that an existing topic removes, or refuse records that it accepts. */
export async function wouldRestrict(storage: StorageAdapter, topic: Topic, rules: QueueRules): Promise<boolean> {
  const creator = topic.annotations?.[CREATED_FOR_ANNOTATION];
  const isLeft = creator === SHARED_TOPIC || creator === DELETED_QUEUE;
  const isShared = isLeft && isSharedByName(storage, topic) && !topic.name.startsWith(DERIVED_PREFIX);
  // the topic was created for this queue, by a dead letter or by another client that is declaring it
  if ((creator !== undefined && !isShared) || holdsEarlyDeadLetters(topic)) return false;
  // a topic that waits for its queue is held already
  const isHeld = restoredStarts(topic) !== undefined;
  const mayHold = isShared || isHeld || (followsTopic(storage, topic, rules) && !hasLimits(rules));
  if (!refusesWhenFull(rules) && rules.maxPriority === 0 && (mayHold || !removesEarly(topic.settings, rules)))
    return false;
  return !(await isUnused(storage, topic));
}

/**
 * The annotations with which a queue claims its topic. `isNew` means that the queue is being declared; only then are
 * priorities enforced. A topic that is claimed later keeps accepting records in any shard.
 */
export function claimOf(
  { identity, rules, broker }: QueueSpec,
  isNew: boolean,
  isOwnTopic: boolean,
  retention: TopicSettings['retention'] = retentionOf(rules),
): Annotations {
  const isStream = rules.type === 'stream';
  const name = `the AMQP ${isStream ? 'stream' : 'queue'} '${identity.name}'`;
  const checksPriority = isNew && rules.maxPriority > 0;
  return {
    ...holdAnnotations({ id: identity.id, name, keeps: ARCHIVED, ...(isStream && { retention }) }),
    [GUARDED_ANNOTATION]: checksPriority || refusesWhenFull(rules) ? 'true' : null,
    [MAX_PRIORITY_ANNOTATION]: checksPriority ? String(rules.maxPriority) : null,
    ...(identity.durable && { [DURABLE_ANNOTATION]: 'true' }),
    ...(isOwnTopic ? { [LARGE_MESSAGES_ANNOTATION]: 'true' } : { [BROKER_ANNOTATION]: broker ?? null }),
  };
}

export function isClaimedBy(topic: Topic, { id }: QueueIdentity): boolean {
  return getTopicHold(topic)?.id === id;
}

/**
 * The changes that make a stored claim match its queue, for example after a policy has changed the queue's rules.
 * Undefined if there are none.
 */
export function claimChanges(topic: Topic, spec: QueueSpec): TopicOverrides | undefined {
  const { identity, rules } = spec;
  const hold = getTopicHold(topic);
  if (hold?.id !== identity.id) return undefined;
  const has = (annotation: string): boolean => topic.annotations?.[annotation] !== undefined;
  const isOwnTopic = isCreatedFor(topic, identity);
  const retention = rules.type === 'stream' ? heldRetentionOf(rules, has(FOLLOWS_ANNOTATION)) : undefined;
  const wanted = {
    ...holdAnnotations({ ...hold, keeps: hold.keeps ?? ARCHIVED, ...(retention && { retention }) }),
    [GUARDED_ANNOTATION]: refusesWhenFull(rules) || has(MAX_PRIORITY_ANNOTATION) ? 'true' : null,
    ...(isOwnTopic && isTemporary(spec) && { [TEMPORARY_ANNOTATION]: 'true' }),
    ...(identity.durable && { [DURABLE_ANNOTATION]: 'true' }),
  };
  const changed = Object.entries(wanted).filter(([name, value]) => value !== (topic.annotations?.[name] ?? null));
  if (changed.length === 0) return undefined;
  const annotations = Object.fromEntries(changed);
  if (retention === undefined || !isOwnTopic) return { annotations };
  // an operator may have set the other limit on the topic
  const limits = LIMITS.filter((limit) => hold.retention?.[limit] !== retention[limit]);
  return { annotations, retention: Object.fromEntries(limits.map((limit) => [limit, retention[limit]])) };
}

/** Claims the topic for the queue, or brings the claim up to date. Idempotent. */
export async function claim(storage: StorageAdapter, topic: Topic, spec: QueueSpec, isNew: boolean): Promise<void> {
  const changes = claimChanges(topic, spec);
  if (changes !== undefined) await storage.alterTopic(topic.name, changes);
  if (isClaimedBy(topic, spec.identity)) return;
  // only the declaration replaces a restored hold, after it has stored where the queue starts
  const isRestored = restoredStarts(topic) !== undefined;
  if (isRestored && !isNew) return;
  const retention = retentionForClaim(topic, spec.identity.id, retentionOf(spec.rules));
  const creator = topic.annotations?.[CREATED_FOR_ANNOTATION];
  const inheritsTopic = isRestored && creator !== undefined && creator !== SHARED_TOPIC;
  const isOwnTopic = inheritsTopic || isCreatedFor(topic, spec.identity);
  const follows = isNew && !isOwnTopic && followsTopic(storage, topic, spec.rules);
  const { isNamed, isShared } = configurationOf(storage, topic.name, topic.annotations);
  const annotations = {
    ...claimOf(spec, isNew, isOwnTopic, heldRetentionOf(spec.rules, follows)),
    [FOLLOWS_ANNOTATION]: follows ? 'true' : null,
    // a configured topic takes the same messages as if the queue had created it
    ...(isNew && (isNamed || isShared) && { [LARGE_MESSAGES_ANNOTATION]: 'true' }),
    ...(inheritsTopic && { [CREATED_FOR_ANNOTATION]: spec.identity.id }),
    [SUSPENSION_ANNOTATION]: null,
  };
  await storage.alterTopic(topic.name, { retention, annotations });
}

/** Removes the queue's claim and restores the topic's retention. Idempotent. */
export async function release(
  storage: StorageAdapter,
  topic: Topic,
  spec: QueueSpec,
  more: Annotations,
): Promise<void> {
  const retention = retentionToRestore(topic, spec.identity.id, retentionOf(spec.rules));
  if (!isClaimedBy(topic, spec.identity) && Object.keys(retention).length === 0) return;
  await removeClaim(storage, topic, retention, more);
}

/** Lets a topic outlive the queue that it was created for. */
export async function disown(storage: StorageAdapter, topic: Topic, more: Annotations): Promise<void> {
  const needed = getTopicHold(topic)?.retention ?? UNLIMITED;
  const isSetByQueue = LIMITS.every((limit) => topic.settings.retention[limit] === needed[limit]);
  const retention = isSetByQueue ? { ms: null, bytes: null } : {};
  await removeClaim(storage, topic, retention, { ...more, [CREATED_FOR_ANNOTATION]: DELETED_QUEUE });
}

/** Prepares an earlier queue's topic for a new queue, which may have other arguments. Returns any other unchanged. */
export async function reuse(storage: StorageAdapter, topic: Topic, rules: QueueRules): Promise<Topic> {
  const creator = topic.annotations?.[CREATED_FOR_ANNOTATION];
  if ((creator !== DELETED_QUEUE && creator !== SHARED_TOPIC) || getTopicHold(topic) !== undefined) return topic;
  const shards = rules.type === 'stream' ? storage.shards(topic) : [];
  const offsets = await Promise.all(shards.map((shard) => shard.offsets()));
  // a stream has nothing to hide in an empty shard, and shows the records that an undo brings back
  const ends = offsets.map(({ logStart, committed, keptFrom }) =>
    keptFrom !== undefined && logStart === committed ? 0 : committed,
  );
  const annotations = Object.fromEntries(ends.flatMap((end, at) => (end > 0 ? [[streamStartKey(at), `${end}`]] : [])));
  const more = topic.shards <= rules.maxPriority && { shards: rules.maxPriority + 1 };
  return more || ends.some((end) => end > 0) ? await storage.alterTopic(topic.name, { ...more, annotations }) : topic;
}

export function streamStartOf(storage: StorageAdapter, { topic, index }: Shard): number {
  return Number(storage.topicById(topic.id)?.annotations?.[streamStartKey(index)] ?? 0);
}

function streamStartKey(shard: number): string {
  return shard === 0 ? STREAM_START_ANNOTATION : `${STREAM_START_ANNOTATION}.${shard}`;
}

/** The id of this broker's queue that claims the topic, unless the topic was created for that queue. */
export function claimantOf(topic: Topic, broker: string): string | undefined {
  return topic.annotations?.[BROKER_ANNOTATION] === broker ? getTopicHold(topic)?.id : undefined;
}

/**
 * Removes the claim of a queue whose declaration is no longer known. Does nothing if the queue has no claim on the
 * topic.
 */
export async function releaseAbandoned(storage: StorageAdapter, topic: Topic, queueId: string): Promise<void> {
  const hold = getTopicHold(topic);
  if (hold?.id !== queueId) return;
  await removeClaim(storage, topic, retentionToRestore(topic, queueId, hold.retention ?? UNLIMITED));
}

async function removeClaim(
  storage: StorageAdapter,
  topic: Topic,
  retention: Retention,
  more?: Annotations,
): Promise<void> {
  const creator = topic.annotations?.[CREATED_FOR_ANNOTATION];
  // a protected topic keeps the retention and the engine that the queue gave it
  const isProtected = topic.settings.protected === true;
  const annotations = {
    ...more,
    ...([undefined, SHARED_TOPIC].includes(creator) && { [LARGE_MESSAGES_ANNOTATION]: null }),
    ...(creator === undefined && !isProtected && { [DURABLE_ANNOTATION]: null }),
    [GUARDED_ANNOTATION]: null,
    [MAX_PRIORITY_ANNOTATION]: null,
    [SUSPENSION_ANNOTATION]: null,
    [BROKER_ANNOTATION]: null,
    [FOLLOWS_ANNOTATION]: null,
    [LEAVES_QUEUE_ANNOTATION]: null,
  };
  const changes = {
    ...(!isProtected && { retention }),
    annotations: { ...holdAnnotations(undefined), ...annotations },
  };
  // another protocol's topic returns to the engine of its rule
  await storage.alterTopic(topic.name, changes, { allowWeakerDurability: true });
}

/**
 * Advances the queue's hold, so that the topic's settings apply to offsets below `floors`. Writes to Meta only if those
 * settings would remove something.
 */
export async function moveHold(
  storage: StorageAdapter,
  topic: Topic,
  { identity, rules }: QueueSpec,
  floors: readonly number[],
): Promise<void> {
  const hold = getTopicHold(topic);
  if (hold?.id !== identity.id || !removesEarly(topic.settings, rules)) return;
  if (floors.every((floor, shard) => floor === (hold.from?.[shard] ?? 0))) return;
  await storage.alterTopic(topic.name, { annotations: holdAnnotations({ ...hold, keeps: ARCHIVED, from: floors }) });
}

/**
 * True for a topic without settings of its own that has never had a record, such as one that was created automatically
 * for a waiting Kafka consumer. A queue needs no more rights for it than for a new topic.
 */
async function isUnused(storage: StorageAdapter, topic: Topic): Promise<boolean> {
  if (Object.entries(topic.origins).some(([path, origin]) => origin === 'topic' && path !== 'shards')) return false;
  for (const shard of storage.shards(topic)) {
    const offsets = await shard.offsets();
    // a restore skips offsets in empty shards too
    if (offsets.logStart > 0 || lagFrom(0, offsets) > 0) return false;
  }
  return true;
}

export function hasLimits(rules: QueueRules): boolean {
  return !isDeepStrictEqual(retentionOf(rules), UNLIMITED);
}

/** The queue expires, deletes itself or has a name that nobody can declare again. */
export function isTemporary({ identity, rules }: QueueSpec): boolean {
  return identity.autoDelete || rules.expiresMs < NEVER || identity.name.startsWith('amq.gen-');
}

function followsTopic(storage: StorageAdapter, { name, annotations }: Topic, rules: QueueRules): boolean {
  return rules.type === 'stream' && configurationOf(storage, name, annotations).hasRetention;
}

/** A stream without limits would otherwise keep a topic's records forever, against the configured retention. */
function heldRetentionOf(rules: QueueRules, follows: boolean): TopicSettings['retention'] {
  return follows && !hasLimits(rules) ? NOTHING : retentionOf(rules);
}

function removesEarly({ cleanup, retention, messageTtlMs = -1 }: TopicSettings, rules: QueueRules): boolean {
  const needed = retentionOf(rules);
  const isShorter = LIMITS.some(
    (limit) => retention[limit] >= 0 && (needed[limit] < 0 || retention[limit] < needed[limit]),
  );
  return isShorter || cleanup !== 'delete' || messageTtlMs >= 0;
}
