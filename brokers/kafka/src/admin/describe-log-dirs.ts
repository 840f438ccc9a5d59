import type { StoredOnInstance, Topic } from '@robustmq/core';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { visibleName } from '../api/authorized-operations.ts';
import { byName, isFailure, topicFor } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { describeLogDirsSchema } from '../schema/describe-log-dirs.ts';
import type { RequestOf } from '../schema/table.ts';
import { failureOf } from '../storage-errors.ts';
import { clientName } from '../tenant.ts';

type Request = RequestOf<typeof describeLogDirsSchema>;

/**
 * Each engine instance is reported as a log dir of the same name. A partition is listed under every instance that holds
 * some of its segments, so the sum is its total size. Engines do not report their capacity.
 */
export const describeLogDirs: Api = defineApi(describeLogDirsSchema, async (request, context) => {
  const { services, principal, logger } = context;
  if (!services.authorizer.authorize(principal, 'describe', { type: 'cluster' })) {
    services.metrics.error(ERRORS.CLUSTER_AUTHORIZATION_FAILED);
    return { errorCode: ERRORS.CLUSTER_AUTHORIZATION_FAILED, results: [] };
  }
  const partitions = requestedPartitions(request, context);
  try {
    const stored = await services.storage.placement.stored([...partitions.keys()]);
    await context.pace.turn();
    return { results: stored.map((dir) => describe(dir, partitions, context)) };
  } catch (error) {
    const failed = failureOf(error, logger);
    services.metrics.error(failed.code);
    return { errorCode: failed.code, results: [] };
  }
});

/**
 * Maps each topic to its requested partitions, or to `undefined` for all of them. Unknown topics are omitted, as in
 * Kafka.
 */
function requestedPartitions(
  { topics }: Request,
  context: RequestContext,
): Map<Topic, ReadonlySet<number> | undefined> {
  const isVisible = (topic: Topic): boolean => visibleName(context, topic) !== undefined;
  if (topics === null)
    return new Map([...context.services.storage.topics()].filter(isVisible).map((topic) => [topic, undefined]));
  const found = topics.map(({ topic: name, partitions }) => {
    const topic = topicFor(context, 'describe', byName(name));
    return isFailure(topic) ? [] : [[topic, new Set(partitions)] as const];
  });
  return new Map(found.flat());
}

function describe(
  { instance, shards }: StoredOnInstance,
  wantedPartitions: ReadonlyMap<Topic, ReadonlySet<number> | undefined>,
  { principal, services }: RequestContext,
) {
  const topics = new Map<
    string,
    { partitionIndex: number; partitionSize: number; offsetLag: number; isFutureKey: boolean }[]
  >();
  for (const { topic, shard, bytes } of shards) {
    const name = clientName(principal, topic);
    if (name === undefined || wantedPartitions.get(topic)?.has(shard) === false) continue;
    if (services.storage.topicById(topic.id) === undefined) continue; // deleted meanwhile
    // only the owner reports a partition, because tools sum the sizes from all brokers
    if (services.storage.ownerOf(topic, shard).node !== services.node.id) continue;
    const partitions = topics.get(name) ?? [];
    topics.set(name, partitions);
    partitions.push({ partitionIndex: shard, partitionSize: bytes, offsetLag: 0, isFutureKey: false });
  }
  return {
    errorCode: ERRORS.NONE,
    logDir: instance,
    topics: [...topics].map(([name, partitions]) => ({ name, partitions })),
  };
}
