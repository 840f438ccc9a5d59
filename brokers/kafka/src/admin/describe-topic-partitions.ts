import { type Api, defineApi, NO_RESPONSE, type RequestContext } from '../api/api.ts';
import { byName, isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { describeTopicPartitionsSchema } from '../schema/describe-topic-partitions.ts';
import { listOf, type RequestOf } from '../schema/table.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { describeTopic, explainMissing, mapVisibleTopics, mayBeOutdated } from './topic-metadata.ts';

type Request = RequestOf<typeof describeTopicPartitionsSchema>;

/** The default of Kafka's `max.request.partition.size.limit`. */
const MAX_PAGE_PARTITIONS = 2000;

/** Returns what Metadata does, in pages that are ordered by topic name. It never creates a topic. */
export const describeTopicPartitions: Api = defineApi(describeTopicPartitionsSchema, async (request, context) => {
  const named = request.topics.map(({ name }) => name);
  if (mayBeOutdated(named.length === 0 ? 'all' : named.map(byName), context)) {
    context.disconnectIsolated();
    return NO_RESPONSE;
  }
  const { cursor } = request;
  if (cursor !== null && (cursor.partitionIndex < 0 || (named.length > 0 && !named.includes(cursor.topicName)))) {
    const refused = named.length > 0 ? named : [cursor.topicName];
    return { topics: refused.map((name) => errorResult(name, ERRORS.INVALID_REQUEST, context)) };
  }
  const names = named.length > 0 ? [...new Set(named)] : await mapVisibleTopics(context, (_, name) => name);
  return describePage(names.filter((name) => name >= (cursor?.topicName ?? '')).sort(), request, context);
});

async function describePage(names: readonly string[], request: Request, context: RequestContext) {
  const { cursor, responsePartitionLimit } = request;
  let room = Math.max(1, Math.min(MAX_PAGE_PARTITIONS, responsePartitionLimit));
  let nextCursor: Request['cursor'] = null;
  const topics = await context.pace.map(
    names,
    async (name) => {
      if (room === 0) {
        nextCursor ??= { topicName: name, partitionIndex: 0 };
        return undefined;
      }
      const found = readableTopic(context, 'describe', byName(name));
      if (isFailure(found)) {
        const { code } = await explainMissing(name, found, context);
        // a topic that was deleted since it was listed is left out
        return request.topics.length === 0 ? undefined : errorResult(name, code, context);
      }
      const topic = describeTopic(found, true, context);
      const first = name === cursor?.topicName ? cursor.partitionIndex : 0;
      const count = Math.max(0, Math.min(room, topic.partitions.length - first));
      room -= count;
      if (first + count < topic.partitions.length) nextCursor = { topicName: name, partitionIndex: first + count };
      const partitions = listOf(count, (at) => {
        const partition = topic.partitions.at(first + at);
        // the schema allows null for these two lists, but the Java client fails on it
        return partition && { ...partition, eligibleLeaderReplicas: [], lastKnownElr: [] };
      });
      return { ...topic, partitions };
    },
    1,
  );
  return { topics: topics.filter((topic) => topic !== undefined), nextCursor };
}

function errorResult(name: string, errorCode: number, { services }: RequestContext) {
  services.metrics.error(errorCode);
  return { errorCode, name, topicId: ZERO_UUID, partitions: [] };
}
