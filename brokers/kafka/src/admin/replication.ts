/**
 * The engine decides how many copies exist. Applications commonly request three replicas with two in sync, meaning that
 * the data must survive the loss of one machine. Such a request is accepted only if the topic's engine guarantees that.
 */

import type { Topic } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { MAX_FACTOR } from './nominal-replicas.ts';
import type { ConfigChange } from './topic-configs.ts';

export interface Replication {
  /** -1: the default. */
  readonly replicationFactor: number;
  readonly configs: readonly ConfigChange[];
}

/**
 * Checks that the topic's engine can provide the requested replication. Calls `previewTopic` only if more than one copy
 * is requested.
 * @throws whatever `previewTopic` throws
 */
export async function checkReplication(
  { replicationFactor: factor, configs }: Replication,
  previewTopic: () => Promise<Topic>,
  { services }: RequestContext,
): Promise<KafkaFailure | undefined> {
  if (factor === 0 || factor < -1 || factor > MAX_FACTOR)
    return failure(
      'INVALID_REPLICATION_FACTOR',
      `replication factor ${factor}: use -1, or 1 to ${MAX_FACTOR}; more copies are a setting of the topic's engine`,
    );
  if (factor <= 1 && !configs.some(({ name, value }) => name === 'min.insync.replicas' && Number(value) > 1))
    return undefined;
  const topic = await previewTopic();
  if (services.storage.placement.outlivesNode(topic)) return undefined;
  const why = `a partition has one replica on engine ${topic.settings.engine}; use 1, or the journal of a cluster, S3 or HDFS`;
  return factor > 1
    ? failure('INVALID_REPLICATION_FACTOR', `replication factor ${factor}: ${why}`)
    : failure('INVALID_CONFIG', `min.insync.replicas can't be above 1: ${why}`);
}

/**
 * Derives the replication factor from an assignment. The brokers must exist, but the cluster places and moves
 * partitions itself.
 */
export function factorOfAssignments(
  assignments: readonly { readonly brokerIds: readonly number[] }[],
  known: readonly number[],
): number | KafkaFailure {
  const factor = assignments[0]?.brokerIds.length ?? 0;
  const isValid = assignments.every(
    ({ brokerIds }) => brokerIds.length === factor && known.filter((id) => brokerIds.includes(id)).length === factor,
  );
  if (factor > 0 && isValid) return factor;
  return failure(
    'INVALID_REPLICA_ASSIGNMENT',
    `each partition needs the same number of different brokers, out of ${known.join(', ')}`,
  );
}
