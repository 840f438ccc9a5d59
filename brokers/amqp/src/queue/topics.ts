/** Names, creates and deletes the topic of a topic-backed queue. */

import { createHash } from 'node:crypto';
import {
  type DispatchedQueue,
  holdsEarlyDeadLetters,
  LEAVES_QUEUE_ANNOTATION,
  restoredProgressOf,
} from '@robustmq/broker-common/internal/queue';
import {
  CREATED_FOR_ANNOTATION,
  configurationOf,
  createTopicFor,
  DELETED_QUEUE,
  DERIVED_PREFIX,
  intakeRefusal,
  LEFTOVER_ANNOTATION,
  MAX_SEPARATE_NAME_LENGTH,
  returnsToQueue,
  SHARED_TOPIC,
  TEMPORARY_ANNOTATION,
} from '@robustmq/broker-common/internal/topics';
import {
  isStorageError,
  type RecordToWrite,
  type Shard,
  type StorageAdapter,
  type Topic,
  type TopicOverrides,
} from '@robustmq/core';
import { messageWithHint } from '@robustmq/core/internal/runtime';
import { getTopicHold, QUEUE_NAME_ANNOTATION, SEPARATE_QUEUE_PREFIX } from '@robustmq/core/internal/settings';
import { isShardLimitError, mirrorRefusal } from '@robustmq/core/internal/topics';
import { AmqpError } from '../errors.ts';
import type { Message } from '../model/message.ts';
import type { QueueIdentity } from '../model/stored-queue.ts';
import { generatedKey } from '../record/record.ts';
import { bytesOf } from '../v091/codec/text.ts';
import type { QueueServices } from './backing.ts';
import { NEVER, rulesOf } from './rules.ts';
import type { QueueSpec } from './spec.ts';
import {
  claim,
  claimOf,
  disown,
  hasLimits,
  isClaimedBy,
  isCreatedFor,
  isTemporary,
  release,
  restoredStarts,
  retentionOf,
  reuse,
} from './topic-claim.ts';

const MIN_SEGMENT_BYTES = 1024 * 1024;

export function topicNameOf(vhost: string, queue: string): string {
  const isLegal = /^(?!__|\.\.?$)[\w.-]{1,249}$/.test(queue);
  if (vhost === '/' && isLegal && !queue.startsWith(DERIVED_PREFIX)) return queue;
  const legal = (text: string): string => text.replace(/[^\w.-]/g, '_');
  // the first part has no dot, so that a rule for `amqp-NAME.*` matches exactly one virtual host
  const host = /^[\w-]{1,64}$/.test(vhost) && !vhost.includes('--') ? vhost : `--${tag(vhost)}`;
  const isShort = /^[\w.-]{1,140}$/.test(queue) && !queue.includes('--');
  return `${DERIVED_PREFIX}${host}.${isShort ? queue : `${legal(queue).slice(0, 140)}--${tag(queue)}`}`;
}

/** For a queue whose name is also a topic name. A shortened name is longer than any that is kept, so none collide. */
export function separateTopicNameOf(queue: string): string {
  const kept = queue.slice(0, MAX_SEPARATE_NAME_LENGTH);
  return SEPARATE_QUEUE_PREFIX + (kept === queue ? queue : `${kept}--${tag(queue)}`);
}

/** The topic that holds a topic-backed queue's messages. */
export function topicOfQueue({ vhost, name, separateTopic }: QueueIdentity): string {
  return separateTopic ?? topicNameOf(vhost, name);
}

export function progressOf({ queues }: QueueServices, identity: QueueIdentity): DispatchedQueue {
  return queues.dispatched(progressNameOf(identity));
}

export function progressNameOf({ name, id, progress }: Pick<QueueIdentity, 'name' | 'id' | 'progress'>): string {
  return progress ?? `${name.replace(/[^\w.-]/g, '_').slice(0, 64)}/${id}`;
}

/** The progress that a snapshot may have left for the queue that a restored topic waits for. */
export function restoredProgressIn(storage: StorageAdapter, topic: Topic | undefined): string | undefined {
  const waits = topic !== undefined && restoredStarts(topic) !== undefined;
  return waits && storage.placement.hasFormat(2) ? restoredProgressOf(topic) : undefined;
}

export function shardFor(storage: StorageAdapter, topic: Topic, { rules }: QueueSpec, message: Message): Shard {
  return storage.shard(topic, Math.min(message.properties.priority ?? 0, rules.maxPriority, topic.shards - 1));
}

/** A compacted topic refuses records without a key, which most AMQP messages lack. Each gets one of its own. */
export function withKeyFor({ random }: QueueServices, topic: Topic | undefined, record: RecordToWrite): RecordToWrite {
  const needsKey = record.key === null && topic !== undefined && topic.settings.cleanup !== 'delete';
  return needsKey ? { ...record, key: generatedKey(random.uuid()) } : record;
}

/**
 * Creates the queue's topic, or claims an existing topic of that name. Idempotent.
 * @throws PRECONDITION_FAILED, RESOURCE_ERROR
 */
export async function createTopic(shared: QueueServices, spec: QueueSpec): Promise<void> {
  const { storage } = shared;
  const { identity, rules } = spec;
  const name = topicOfQueue(identity);
  const found = storage.topic(name) ?? (await makeTopic(shared, name, spec));
  const isEarly = found.annotations?.[CREATED_FOR_ANNOTATION] === undefined && holdsEarlyDeadLetters(found);
  const topic = await (isEarly ? adopt(shared, found, spec) : reuse(storage, found, rules));
  if (isCreatedFor(topic, identity)) {
    if (topic.undo?.recreated !== undefined) await continueIn(shared, spec, topic);
    return;
  }
  const mirrored = mirrorRefusal(topic);
  if (mirrored !== undefined) throw new AmqpError('PRECONDITION_FAILED', messageWithHint(mirrored));
  const refuse = (why: string): AmqpError =>
    new AmqpError('PRECONDITION_FAILED', `the topic ${name} cannot hold queue '${identity.name}': ${why}`);
  if (intakeRefusal(topic) !== undefined) throw refuse('it is for delayed messages');
  if (topic.shards <= rules.maxPriority)
    throw refuse(
      `it has fewer shards than the queue has priorities. Run topic alter --shards ${rules.maxPriority + 1}`,
    );
  // the claim replaces the restored hold, so the starts must be stored first
  if (rules.type !== 'stream' && restoredStarts(topic) !== undefined) await initProgress(shared, spec, topic);
  await claim(storage, topic, spec, true);
  if (rules.type !== 'stream') await initProgress(shared, spec, topic);
  if (!returnsToQueue(storage, topic, rules.type === 'stream')) return;
  const { retention = {} } = overridesOf(shared, name, spec);
  const annotations = {
    [CREATED_FOR_ANNOTATION]: identity.id,
    [LEFTOVER_ANNOTATION]: null,
    [TEMPORARY_ANNOTATION]: isTemporary(spec) ? 'true' : null,
  };
  await storage.alterTopic(name, { retention, annotations });
}

/**
 * Initializes the queue's progress unless it exists. A queue on an existing topic starts at the end of that topic,
 * unless it replaces a queue whose messages were restored.
 * @throws RESOURCE_ERROR
 */
export async function initProgress(shared: QueueServices, spec: QueueSpec, topic: Topic): Promise<void> {
  const { identity } = spec;
  const shards = isCreatedFor(topic, identity) ? [] : shared.storage.shards(topic);
  const starts =
    restoredStarts(topic) ?? (await Promise.all(shards.map(async (shard) => (await shard.offsets()).lastStable)));
  if (!(await progressOf(shared, identity).begin(topic, starts)))
    throw new AmqpError('RESOURCE_ERROR', 'the limit on the number of queues is reached: delete some');
}

/**
 * Deletes the queue's own topic unless others need it, and otherwise releases the queue's claim on it. Idempotent.
 * @returns whether the queue has left a topic that stays
 */
export async function destroyTopic(shared: QueueServices, identity: QueueIdentity): Promise<boolean> {
  const { storage } = shared;
  const topic = storage.topic(topicOfQueue(identity));
  let stays = false;
  try {
    if (topic) stays = await leaveTopic(shared, topic, identity);
    const namesake = identity.separateTopic && storage.topic(identity.name);
    if (namesake && !leavesQueueName(namesake))
      await storage.alterTopic(namesake.name, { annotations: { [LEAVES_QUEUE_ANNOTATION]: 'true' } });
  } catch (error) {
    if (!isStorageError(error, 'TOPIC_UNKNOWN')) throw error;
  }
  return stays;
}

export function leavesQueueName(topic: Topic | undefined): boolean {
  return topic?.annotations?.[LEAVES_QUEUE_ANNOTATION] !== undefined && getTopicHold(topic) === undefined;
}

async function leaveTopic(
  { storage, leftovers }: QueueServices,
  topic: Topic,
  identity: QueueIdentity,
): Promise<boolean> {
  const isUser = isCreatedFor(topic, identity) || isClaimedBy(topic, identity);
  // a topic that an earlier queue has left for good is not this queue's to delete
  const { [CREATED_FOR_ANNOTATION]: creator, [LEFTOVER_ANNOTATION]: leftover } = topic.annotations ?? {};
  const mayEnd = isUser && (creator !== DELETED_QUEUE || leftover !== undefined);
  const annotations = mayEnd ? await leftovers.deleteWithQueue(topic) : {};
  const current = storage.topicById(topic.id);
  if (annotations === undefined || current === undefined) return false;
  if (isCreatedFor(current, identity)) await disown(storage, current, annotations);
  else await release(storage, current, { identity, rules: rulesOf(identity) }, annotations);
  return isUser;
}

function tag(text: string): string {
  return createHash('sha256').update(bytesOf(text)).digest('hex').slice(0, 24);
}

async function makeTopic(shared: QueueServices, name: string, spec: QueueSpec): Promise<Topic> {
  const request = { mode: 'ensure', overrides: overridesOf(shared, name, spec) } as const;
  return await createTopicFor(shared, name, request).catch((error: unknown) => {
    if (isStorageError(error, 'TOPIC_EXISTS')) throw new AmqpError('RESOURCE_LOCKED', messageWithHint(error));
    if (!isStorageError(error) || !(isShardLimitError(error) || error.code === 'TOPIC_MIRRORED')) throw error;
    throw new AmqpError('PRECONDITION_FAILED', messageWithHint(error));
  });
}

/** For a deleted topic that continues. Its earlier records are the queue's only if they were those of a queue. */
async function continueIn(shared: QueueServices, { identity, rules }: QueueSpec, topic: Topic): Promise<void> {
  const { storage } = shared;
  if (topic.shards <= rules.maxPriority) await storage.alterTopic(topic.name, { shards: rules.maxPriority + 1 });
  const annotations = (topic.undo?.recreated?.annotations ?? {}) as Record<string, string>; // stored, so no null
  if (rules.type === 'stream' || getTopicHold({ annotations }) !== undefined) return;
  const offsets = await Promise.all(storage.shards(topic).map((shard) => shard.offsets()));
  await progressOf(shared, identity).begin(
    topic,
    offsets.map(({ logStart }) => logStart),
  );
}

/** Treats the topic as if the queue had created it, with the records that it has. It keeps its rule and subjects. */
async function adopt(shared: QueueServices, topic: Topic, spec: QueueSpec): Promise<Topic> {
  const wanted = overridesOf(shared, topic.name, spec);
  // on a shared topic, the queue would otherwise start at the end
  if (spec.rules.type !== 'stream') await progressOf(shared, spec.identity).begin(topic, []);
  const shards = Math.max(topic.shards, spec.rules.maxPriority + 1);
  const kept = { [QUEUE_NAME_ANNOTATION]: topic.annotations?.[QUEUE_NAME_ANNOTATION] ?? null };
  const annotations = { ...wanted.annotations, ...kept };
  return await shared.storage.alterTopic(topic.name, { ...wanted, shards, annotations });
}

/** A topic gets only the settings that the declaration asks for. A shared one is claimed afterwards. */
function overridesOf({ storage }: QueueServices, name: string, spec: QueueSpec): TopicOverrides {
  const { identity, rules } = spec;
  const annotations = identity.separateTopic === undefined ? {} : { [QUEUE_NAME_ANNOTATION]: identity.name };
  const configured = configurationOf(storage, name, annotations);
  const { isMapped, isShared, sharesTemporary, hasRetention, shards, cleanup } = configured;
  const given = {
    ...(rules.maxPriority >= shards && { shards: rules.maxPriority + 1 }),
    ...(rules.segmentBytes < NEVER && { segment: { bytes: Math.max(rules.segmentBytes, MIN_SEGMENT_BYTES) } }),
  };
  if (isMapped) return given;
  const isOwn = (isTemporary(spec) && !sharesTemporary) || (rules.type === 'stream' && !hasRetention);
  // the annotation lets those who may declare the queue use its topic
  if (isShared && !isOwn) return { ...given, annotations: { ...annotations, [CREATED_FOR_ANNOTATION]: SHARED_TOPIC } };
  return {
    ...given,
    ...(rules.type === 'stream' && { retention: retentionOf(rules) }),
    // compaction alone would ignore a stream's limits
    ...(cleanup === 'compact' && hasLimits(rules) && { cleanup: 'compact,delete' }),
    annotations: {
      ...annotations,
      ...(isTemporary(spec) && { [TEMPORARY_ANNOTATION]: 'true' }),
      [CREATED_FOR_ANNOTATION]: identity.id,
      ...claimOf(spec, true, true),
    },
  };
}
