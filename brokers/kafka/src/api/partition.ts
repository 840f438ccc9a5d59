import { filteredName } from '@robustmq/broker-common/internal/topics';
import type { Operation, Shard, Topic } from '@robustmq/core';
import type { Pace } from '@robustmq/core/internal/runtime';
import { isOpeningHere } from '@robustmq/core/internal/shard';
import { isFiltered } from '../filtered/filtered-topics.ts';
import { isView } from '../filtered/topic-view.ts';
import { findOffsetsTopic } from '../offsets-topic/offsets-topic.ts';
import { failure, failureOf, isStoreDown, type KafkaFailure } from '../storage-errors.ts';
import { clientName, findTopic } from '../tenant.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import type { RequestContext } from './api.ts';
import type { TopicRef } from './topic-ref.ts';

/**
 * The topic that a request names, if the client may do `operation` on it. Names are authorized before they are looked
 * up.
 */
export function topicFor(context: RequestContext, operation: Operation, ref: TopicRef): Topic | KafkaFailure {
  const found = topicOrOffsetsFor(context, operation, ref);
  return isView(found) ? failure('INVALID_TOPIC_EXCEPTION', `${found.name} is internal, and can only be read`) : found;
}

/**
 * Like {@link topicFor}, for requests that also accept `__consumer_offsets`. That topic is a view, and its shards are
 * those of `__groups`.
 */
export function topicOrOffsetsFor(context: RequestContext, operation: Operation, ref: TopicRef): Topic | KafkaFailure {
  const { services, principal } = context;
  const byId = ref.topicId !== ZERO_UUID;
  const topic = findTopic(services.storage, principal, ref) ?? findOffsetsTopic(services.storage, ref);
  const name = byId ? topic && clientName(principal, topic) : ref.name;
  if (typeof name === 'string' && !services.authorizer.authorize(principal, operation, { type: 'topic', name }))
    return failure('TOPIC_AUTHORIZATION_FAILED', `${principal.name} may not ${operation} topic ${name}`);
  if (topic !== undefined) return topic;
  if (filteredName((byId ? services.filtered.nameOf(ref.topicId) : ref.name) ?? '') !== undefined)
    return failure('INVALID_TOPIC_EXCEPTION', 'a topic with a filter in its name can only be read');
  return byId
    ? failure('UNKNOWN_TOPIC_ID', `unknown topic id ${ref.topicId}`)
    : failure('UNKNOWN_TOPIC_OR_PARTITION', `no topic is named ${ref.name}`);
}

export function byName(name: string): TopicRef {
  return { name, topicId: ZERO_UUID };
}

/**
 * Rechecks read permission for a topic that was resolved before a wait. A filtered topic has the permissions of its
 * source.
 */
export function authorizeRead({ services, principal }: RequestContext, found: Topic): KafkaFailure | undefined {
  const topic = isFiltered(found) ? found.source : found;
  const name = clientName(principal, topic) ?? topic.name;
  if (services.authorizer.authorize(principal, 'read', { type: 'topic', name })) return undefined;
  return failure('TOPIC_AUTHORIZATION_FAILED', `${principal.name} may not read topic ${name}`);
}

/** Returns the partition's shard if this node can serve it now. */
export function shardFor(context: RequestContext, topic: Topic, index: number, use?: 'read'): Shard | KafkaFailure {
  const { services, logger } = context;
  if (index < 0 || index >= topic.shards)
    return failure(
      'UNKNOWN_TOPIC_OR_PARTITION',
      `partition ${index} does not exist: ${topic.name} has ${topic.shards} partitions`,
    );
  if (services.storage.placement.isIsolated() && services.storage.placement.outlivesNode(topic)) {
    context.disconnectIsolated();
    return failure('NOT_LEADER_OR_FOLLOWER', 'this node is isolated from its cluster');
  }
  let shard: Shard;
  try {
    shard = services.storage.shard(topic, index);
  } catch (error) {
    // the topic was deleted after the lookup, which can happen while a large request yields
    return failureOf(error, logger);
  }
  const { unavailable } = shard;
  // a reader gets the same error from the shard, when it knows whether the connection also uses other stores
  if (unavailable !== undefined && !(use === 'read' && isStoreDown(unavailable) && isOpeningHere(shard)))
    return failureOf(unavailable, logger);
  if (shard.owner !== services.node.id)
    return failure('NOT_LEADER_OR_FOLLOWER', `node ${shard.owner} leads ${topic.name}-${index}`);
  return shard;
}

/** Requests with up to this many topics and partitions are processed without yielding. */
const MAX_UNPACED_ITEMS = 100;
/** How many partitions one request opens or waits for concurrently, so that other requests can interleave. */
const MAX_CONCURRENT_PARTITIONS = 16;

/** Callbacks that answer a request whose partitions are grouped by topic. */
interface PartitionCallbacks<TopicRequest, PartitionRequest, Answer, Response> {
  partitionsOf(topic: TopicRequest): readonly PartitionRequest[];
  find(topic: TopicRequest): Topic | KafkaFailure;
  answer(requested: PartitionRequest, found: Topic | KafkaFailure): Answer | Promise<Answer>;
  /** Builds the topic's response from its partition results, which are in request order. */
  respond(topic: TopicRequest, answers: readonly Answer[]): Response;
}

/** Answers each partition in a request. Small requests are processed in one go, and large ones in chunks. */
export function byPartition<TopicRequest, PartitionRequest, Answer, Response>(
  { pace }: RequestContext,
  topics: readonly TopicRequest[],
  callbacks: PartitionCallbacks<TopicRequest, PartitionRequest, Answer, Response>,
): readonly Response[] | Promise<readonly Response[]> {
  let count = topics.length;
  for (const topic of topics) count += callbacks.partitionsOf(topic).length;
  if (count > MAX_UNPACED_ITEMS) return inChunks(pace, topics, callbacks);
  const answers = topics.map((topic) => {
    const found = callbacks.find(topic);
    return callbacks.partitionsOf(topic).map((requested) => callbacks.answer(requested, found));
  });
  const respond = (all: readonly (readonly Answer[])[]): Response[] =>
    topics.map((topic, i) => callbacks.respond(topic, all[i] ?? []));
  return allResolved(answers) ? respond(answers) : Promise.all(answers.map((own) => Promise.all(own))).then(respond);
}

function allResolved<Answer>(answers: (Answer | Promise<Answer>)[][]): answers is Answer[][] {
  return answers.every((own) => !own.some((answer) => answer instanceof Promise));
}

async function inChunks<TopicRequest, PartitionRequest, Answer, Response>(
  pace: Pace,
  topics: readonly TopicRequest[],
  { partitionsOf, find, answer, respond }: PartitionCallbacks<TopicRequest, PartitionRequest, Answer, Response>,
): Promise<readonly Response[]> {
  const found = await pace.map(topics, (topic) => ({ topic, target: find(topic) }));
  function* all() {
    for (const { topic, target } of found)
      for (const requested of partitionsOf(topic)) yield { asked: requested, target };
  }
  const answers = await pace.map(
    all(),
    ({ asked: requested, target }) => answer(requested, target),
    MAX_CONCURRENT_PARTITIONS,
  );
  let from = 0;
  return pace.map(topics, (topic) => {
    const to = from + partitionsOf(topic).length;
    const own = answers.slice(from, to);
    from = to;
    return respond(topic, own);
  });
}

export function isFailure(value: object): value is KafkaFailure {
  return 'error' in value && 'code' in value;
}
