import type { Topic } from '@robustmq/core';
import { type Api, defineApi, MAX_CONCURRENT_CALLS, type RequestContext } from '../api/api.ts';
import { byName, isFailure } from '../api/partition.ts';
import { ERRORS, type ErrorName } from '../error-codes.ts';
import { MIRROR_CLIENT_ID } from '../fetch/for-mirror.ts';
import { committedIn } from '../filtered/filtered-topics.ts';
import { readableTopic } from '../filtered/readable-topic.ts';
import { GROUPS_TOPIC } from '../offsets-topic/offsets-topic.ts';
import { offsetFetchSchema } from '../schema/offset-fetch.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { clientName } from '../tenant.ts';
import { callGroup, groupFor } from './call-group.ts';
import type { FetchedOffset } from './commands.ts';
import { pastGaps } from './past-gaps.ts';
import type { Position } from './records.ts';

export const offsetFetch: Api = defineApi(offsetFetchSchema, async (request, context) => {
  const { requireStable } = request;
  if (context.version >= 8)
    return {
      topics: [],
      groups: await context.pace.map(
        request.groups,
        (one) => offsetsOf({ ...one, requireStable }, context),
        MAX_CONCURRENT_CALLS,
      ),
    };
  const { errorCode, topics } = await offsetsOf(request, context);
  if (context.version >= 2 || errorCode === ERRORS.NONE) return { errorCode, topics, groups: [] };
  // versions before 2 have no top-level error code
  const refused = (request.topics ?? []).map(({ name, partitionIndexes }) => ({
    name,
    partitions: partitionIndexes.map((index) => ({ ...noOffsetResult(index), errorCode })),
  }));
  return { topics: refused, groups: [] };
});

interface GroupRequest {
  readonly groupId: string;
  readonly memberId?: string | null;
  /** Negative unless the client is a member that uses the consumer protocol. */
  readonly memberEpoch?: number;
  readonly requireStable: boolean;
  readonly topics: readonly { readonly name: string; readonly partitionIndexes: readonly number[] }[] | null;
}

async function offsetsOf(request: GroupRequest, context: RequestContext) {
  const { groupId, topics } = request;
  const group = groupFor(context, 'describe', groupId);
  const known = topics?.map(({ name }) => readableTopic(context, 'describe', byName(name)));
  const answer = isFailure(group) ? group : await fetch(group.id, request, known, context);
  if (isFailure(answer)) {
    // older Java consumers throw from `poll()` on COORDINATOR_NOT_AVAILABLE, but rediscover the coordinator on
    // NOT_COORDINATOR
    const errorCode = answer.error === 'COORDINATOR_NOT_AVAILABLE' ? ERRORS.NOT_COORDINATOR : answer.code;
    context.services.metrics.error(errorCode);
    return { groupId, topics: [], errorCode };
  }
  // yield, so that looking up, arranging and encoding thousands of offsets happen in separate turns
  await context.pace.turn();
  const shown = topics === null ? allPartitions(answer, context) : requestedPartitions(topics, known ?? [], answer);
  return { groupId, topics: shown, errorCode: ERRORS.NONE };
}

async function fetch(
  group: string,
  { topics, requireStable, memberId, memberEpoch: epoch = -1 }: GroupRequest,
  known: readonly (Topic | KafkaFailure)[] | undefined,
  context: RequestContext,
): Promise<readonly FetchedOffset[] | KafkaFailure> {
  // a request for nothing must not create the groups' topic
  if (topics?.length === 0 && epoch < 0 && context.services.storage.topic(GROUPS_TOPIC) === undefined) return [];
  // nor must a mirror, which gets the answer of a Kafka without groups
  if (context.clientId === MIRROR_CLIENT_ID && context.services.storage.topic(GROUPS_TOPIC) === undefined)
    return failure('NOT_COORDINATOR', 'this cluster has no groups yet');
  const positions = topics?.flatMap(({ partitionIndexes }, i): Position[] => {
    const topic = known?.[i];
    if (topic === undefined || isFailure(topic)) return [];
    return partitionIndexes.map((partition) => ({ topicId: topic.id, partition }));
  });
  const query = { group, positions: positions ?? null, requireStable };
  const answer = await callGroup<readonly FetchedOffset[] | ErrorName>(context, group, (to) =>
    epoch < 0
      ? { type: 'offsets', ...query, to }
      : { type: 'memberOffsets', ...query, memberId: memberId ?? '', epoch, to },
  );
  if (typeof answer === 'string') return failure(answer, `the group has no member ${memberId} with epoch ${epoch}`);
  return isFailure(answer) ? answer : await pastGaps(answer, context);
}

/** Returns the offsets in topics that exist and that the client may describe. */
function allPartitions(found: readonly FetchedOffset[], { services, principal }: RequestContext) {
  const topics = new Map<string, ReturnType<typeof offsetResult>[]>();
  for (const one of found) {
    const { topic, name = '' } = committedIn(services.storage, one.topicId) ?? {};
    const source = topic && clientName(principal, topic);
    if (source === undefined || !services.authorizer.authorize(principal, 'describe', { type: 'topic', name: source }))
      continue;
    const partitions = topics.get(name) ?? [];
    partitions.push(offsetResult(one));
    topics.set(name, partitions);
  }
  return [...topics].map(([name, partitions]) => ({ name, partitions }));
}

/** Returns every requested partition in request order. `found` is in the same order. */
function requestedPartitions(
  topics: NonNullable<GroupRequest['topics']>,
  known: readonly (Topic | KafkaFailure)[],
  found: readonly FetchedOffset[],
) {
  let next = 0;
  return topics.map(({ name, partitionIndexes }, i) => {
    const topic = known[i];
    const refusal = topic !== undefined && isFailure(topic) ? topic.error : undefined;
    const id = topic === undefined || isFailure(topic) ? '' : topic.id;
    const partitions = partitionIndexes.map((index) => {
      const one = found[next];
      if (one?.topicId !== id || one.partition !== index) return noOffsetResult(index, refusal);
      next++;
      return offsetResult(one);
    });
    return { name, partitions };
  });
}

function offsetResult({ partition, isUnstable, committed: { offset, leaderEpoch, metadata } }: FetchedOffset) {
  return {
    partitionIndex: partition,
    committedOffset: offset,
    committedLeaderEpoch: leaderEpoch,
    metadata,
    errorCode: ERRORS[isUnstable ? 'UNSTABLE_OFFSET_COMMIT' : 'NONE'] as number,
  };
}

/** The result for a partition without a committed offset. Neither a missing offset nor an unknown topic is an error. */
function noOffsetResult(partitionIndex: number, refusal?: ErrorName) {
  const errorCode: number = refusal === 'TOPIC_AUTHORIZATION_FAILED' ? ERRORS[refusal] : ERRORS.NONE;
  return { partitionIndex, committedOffset: -1, committedLeaderEpoch: -1, metadata: '', errorCode };
}
