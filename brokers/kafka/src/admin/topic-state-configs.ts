import { CatchAllNames } from '@robustmq/broker-common/internal';
import { errorMessage, servicesOf, wouldAllow } from '@robustmq/core/internal';
import type { RequestContext } from '../api/api.ts';
import { logOf } from '../mirror/compare/partition.ts';
import { findTopicState, STATE_RECORDS } from '../mirror/compare/topic-state.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { config, isTrustedMirror } from './standby-configs.ts';
import type { ShownConfig } from './topic-configs.ts';

const READ_TIMEOUT_MS = 10_000;

/** Tells a mirror which of its topics have state in an internal topic, which its user may not read. */
export async function topicStateConfigs(
  internalTopic: string,
  names: readonly string[],
  context: RequestContext,
): Promise<ShownConfig[] | KafkaFailure> {
  const { services, principal, signal, pace } = context;
  const { storage, authorizer, clock } = services;
  const mayRead = (name: string): boolean => wouldAllow(authorizer, principal, 'read', { type: 'topic', name });
  if (!isTrustedMirror(context) || !STATE_RECORDS.has(internalTopic) || !names.every(mayRead))
    return failure('CLUSTER_AUTHORIZATION_FAILED', 'only a mirror that may describe the cluster is told this');
  const topic = storage.topic(internalTopic);
  try {
    const shards = await Promise.all(
      (topic ? storage.shards(topic) : []).map(async (shard) => ({
        log: logOf(shard, { clock, signal, timeoutMs: READ_TIMEOUT_MS }),
        end: (await shard.offsets()).committed,
      })),
    );
    const topics = names.flatMap((name) => storage.topic(name) ?? []);
    const mayHold = servicesOf(storage).get(CatchAllNames)?.mayHold;
    const found = await findTopicState({ internalTopic, shards, topics, mayHold, pace, now: clock.wall() });
    return [...found].map(([name, floors]) => config(name, JSON.stringify(floors)));
  } catch (error) {
    return failure('REQUEST_TIMED_OUT', errorMessage(error));
  }
}
