import { brokerServicesOf } from '@robustmq/broker-common/internal/services';
import type { Operation, Topic } from '@robustmq/core';
import { selects } from '@robustmq/core/internal/mirror';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { getTopicHold, queueOfSeparateTopic, SEPARATE_QUEUE_PREFIX } from '@robustmq/core/internal/settings';
import type { RequestContext } from '../api/api.ts';
import { logOf } from '../mirror/compare/partition.ts';
import { findTopicState, floorsOf, QUEUES, STATE_RECORDS, type TopicState } from '../mirror/compare/topic-state.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { config, isTrustedMirror } from './standby-configs.ts';
import type { ShownConfig } from './topic-configs.ts';

const READ_TIMEOUT_MS = 10_000;
/** In the default virtual host, AMQP's `topicNameOf` gives this to a queue whose name is not a valid topic name. */
const DERIVED_QUEUE_PREFIX = 'amqp---8a5edab282632443219e051e.';

/** Tells a mirror which of its names have state that its user may not read: in an internal topic, or hidden queues. */
export async function topicStateConfigs(
  place: string,
  names: readonly string[],
  context: RequestContext,
): Promise<ShownConfig[] | KafkaFailure> {
  const isForQueues = place === SEPARATE_QUEUE_PREFIX;
  const mayAsk = isForQueues || (STATE_RECORDS.has(place) && names.every((name) => may(context, 'read', name)));
  if (!isTrustedMirror(context) || !mayAsk)
    return failure('CLUSTER_AUTHORIZATION_FAILED', 'only a mirror that may describe the cluster is told this');
  try {
    if (isForQueues) return await patternsOfHiddenQueues(names, context);
    const topics = names.flatMap((name) => context.services.storage.topic(name) ?? []);
    return [...(await stateIn(place, topics, context))].map(([name, floors]) => config(name, JSON.stringify(floors)));
  } catch (error) {
    return failure('REQUEST_TIMED_OUT', errorMessage(error));
  }
}

/** The patterns that select an unmirrored queue that the user may describe, each with `[hasMessages, isRenamed]`. */
async function patternsOfHiddenQueues(patterns: readonly string[], context: RequestContext): Promise<ShownConfig[]> {
  const { storage } = context.services;
  const hidden = new Map<Topic, string[]>();
  for (const topic of [...storage.topics()]) {
    const queue = queueOf(topic);
    if (queue === undefined || !may(context, 'describe', queue)) continue;
    await context.pace.step(patterns.length);
    if (may(context, 'describe', topic.name) && selects(patterns, topic.name)) continue;
    const names = [topic.name, topic.name.startsWith(SEPARATE_QUEUE_PREFIX) ? SEPARATE_QUEUE_PREFIX + queue : queue];
    const selecting = patterns.filter((one) => names.some((name) => selects([one], name)));
    if (selecting.length > 0 && names.every((name) => selects([...patterns, '*'], name))) hidden.set(topic, selecting);
  }
  if (hidden.size === 0) return [];
  // state that cannot be read shows no messages, and the mirror still warns of the queue
  const stateOf = (place: string) => stateIn(place, [...hidden.keys()], context).catch(() => undefined);
  const [progress, delayed] = await Promise.all([stateOf(QUEUES), stateOf('__later')]);
  const found = new Map<string, boolean[]>();
  for (const [topic, selecting] of hidden) {
    const offsets = await Promise.all(storage.shards(topic).map((shard) => shard.offsets())).catch(() => []);
    const floorOf = floorsOf(topic, progress);
    const isUnfinished = offsets.some(({ logStart, committed }, at) => Math.max(logStart, floorOf(at)) < committed);
    const hasMessages = delayed?.has(topic.name) || (progress !== undefined && isUnfinished);
    for (const one of selecting)
      found.set(one, [found.get(one)?.[0] || hasMessages, found.get(one)?.[1] || !selects(patterns, topic.name)]);
  }
  return [...found].map(([pattern, flags]) => config(pattern, JSON.stringify(flags.map(Number))));
}

/** The name of the queue in a separate or derived topic. A derived topic has it only in its hold. */
function queueOf(topic: Topic): string | undefined {
  if (topic.name.startsWith(DERIVED_QUEUE_PREFIX))
    return getTopicHold(topic)?.name.match(/^the AMQP \w+ '(.*)'$/s)?.[1];
  return queueOfSeparateTopic(topic.name, { annotations: topic.annotations ?? {} });
}

async function stateIn(internalTopic: string, topics: readonly Topic[], context: RequestContext): Promise<TopicState> {
  const { services, signal, pace } = context;
  const { storage, clock } = services;
  const topic = storage.topic(internalTopic);
  const shards = await Promise.all(
    (topic ? storage.shards(topic) : []).map(async (shard) => ({
      log: logOf(shard, { clock, signal, timeoutMs: READ_TIMEOUT_MS }),
      end: (await shard.offsets()).committed,
    })),
  );
  const mayHold = brokerServicesOf(storage).catchAllNames?.mayHold;
  return findTopicState({ internalTopic, shards, topics, mayHold, pace, now: clock.wall() });
}

function may({ services, principal }: RequestContext, operation: Operation, name: string): boolean {
  return services.authorizer.wouldAllow(principal, operation, { type: 'topic', name });
}
