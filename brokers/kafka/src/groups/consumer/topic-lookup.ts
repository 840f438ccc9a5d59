import { hash } from 'node:crypto';
import { filteredName } from '@robustmq/broker-common/internal/topics';
import { RobustError, type Topic } from '@robustmq/core';
import type { RequestContext } from '../../api/api.ts';
import { nodeZones } from '../../api/cluster-brokers.ts';
import { unfiltered } from '../../filtered/filtered-topics.ts';
import { isView } from '../../filtered/topic-view.ts';
import { findOffsetsTopic } from '../../offsets-topic/offsets-topic.ts';
import { findTopic } from '../../tenant.ts';
import { ZERO_UUID } from '../../wire/uuid.ts';
import type { PartitionZones } from './assignor-pool.ts';
import type { ResolvedTopics, SubscribedTopic, TopicLookup } from './subscriptions.ts';

const KEY_LENGTH = 22;

/** Resolves subscriptions for the client of this request. */
export function topicLookup(context: RequestContext): TopicLookup {
  return {
    resolve: (names) =>
      resolveNames(
        names.filter((name) => mayDescribe(context, name)),
        context,
      ),
    resolveAny: (names) => resolveNames(names, context),
    zonesOf: (topics) => leaderZones(topics, context),
    reportOverflow(group, problem, shouldLog) {
      context.services.metrics.subscriptionOverflows.value++;
      if (shouldLog) context.logger.warn({ group, problem }, 'a consumer group does not get new topics or partitions');
    },
  };
}

/** Writes no audit entry, because leaving out a topic is not a refused request. */
export function mayDescribe({ services, principal }: RequestContext, name: string): boolean {
  const source = filteredName(name)?.source ?? name;
  return services.authorizer.wouldAllow(principal, 'describe', { type: 'topic', name: source });
}

function resolveNames(names: readonly string[], context: RequestContext): ResolvedTopics {
  const topics: SubscribedTopic[] = [];
  for (const name of new Set(names)) {
    const topic = find(name, context);
    if (topic !== undefined) topics.push({ id: isView(topic) ? topic.uuid : topic.id, name, partitions: topic.shards });
  }
  const ids = topics.map(({ id }) => id).sort();
  return { key: hash('sha256', ids.join(), 'base64').slice(0, KEY_LENGTH), topics };
}

function leaderZones(topics: Iterable<SubscribedTopic>, context: RequestContext): PartitionZones {
  const { storage } = context.services;
  const zones = nodeZones(storage);
  const result = new Map<string, (string | undefined)[]>();
  if (zones.size === 0) return result;
  for (const { id, name } of topics) {
    const found = find(name, context);
    if (found === undefined) continue;
    const topic = unfiltered(found);
    result.set(
      id,
      Array.from({ length: topic.shards }, (_, index) => zones.get(storage.ownerOf(topic, index).node)),
    );
  }
  return result;
}

function find(name: string, { services, principal }: RequestContext): Topic | undefined {
  const { storage, filtered } = services;
  const ref = { name, topicId: ZERO_UUID };
  const topic = findTopic(storage, principal, ref) ?? findOffsetsTopic(storage, ref);
  const parts = topic === undefined ? filteredName(name) : undefined;
  const source = parts && findTopic(storage, principal, { ...ref, name: parts.source });
  const found = source === undefined ? topic : filtered.of(source, name);
  return found instanceof RobustError ? undefined : found;
}
