import { CatchAllNames } from '@robustmq/broker-common/internal';
import type { Operation, Topic } from '@robustmq/core';
import {
  errorMessage,
  queueOfSeparateTopic,
  SEPARATE_QUEUE_PREFIX,
  selects,
  servicesOf,
  wouldAllow,
} from '@robustmq/core/internal';
import type { RequestContext } from '../api/api.ts';
import { logOf } from '../mirror/compare/partition.ts';
import { findTopicState, floorsOf, QUEUES, STATE_RECORDS, type TopicState } from '../mirror/compare/topic-state.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { config, isTrustedMirror } from './standby-configs.ts';
import type { ShownConfig } from './topic-configs.ts';

const READ_TIMEOUT_MS = 10_000;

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
    if (isForQueues) return await patternsOfHiddenMessages(names, context);
    const topics = names.flatMap((name) => context.services.storage.topic(name) ?? []);
    return [...(await stateIn(place, topics, context))].map(([name, floors]) => config(name, JSON.stringify(floors)));
  } catch (error) {
    return failure('REQUEST_TIMED_OUT', errorMessage(error));
  }
}

/** The patterns that select a hidden queue with messages. Only queues whose own names the user may read count. */
async function patternsOfHiddenMessages(patterns: readonly string[], context: RequestContext): Promise<ShownConfig[]> {
  const { storage } = context.services;
  const hidden = [...storage.topics()].filter(({ name, annotations = {} }) => {
    const queue = queueOfSeparateTopic(name, { annotations });
    return queue !== undefined && may(context, 'read', queue) && !may(context, 'describe', name);
  });
  const progress = hidden.length > 0 ? await stateIn(QUEUES, hidden, context) : undefined;
  const found = new Set<string>();
  for (const topic of hidden) {
    const offsets = await Promise.all(storage.shards(topic).map((shard) => shard.offsets()));
    const floorOf = floorsOf(topic, progress);
    if (offsets.every(({ logStart, committed }, shard) => Math.max(logStart, floorOf(shard)) >= committed)) continue;
    for (const one of selects(patterns, topic.name) ? patterns : []) if (selects([one], topic.name)) found.add(one);
    await context.pace.step(patterns.length);
  }
  return [...found].map((pattern) => config(pattern, '[]'));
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
  const mayHold = servicesOf(storage).get(CatchAllNames)?.mayHold;
  return findTopicState({ internalTopic, shards, topics, mayHold, pace, now: clock.wall() });
}

function may({ services, principal }: RequestContext, operation: Operation, name: string): boolean {
  return wouldAllow(services.authorizer, principal, operation, { type: 'topic', name });
}
