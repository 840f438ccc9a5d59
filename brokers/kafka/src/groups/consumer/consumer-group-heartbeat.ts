import { type Api, defineApi, type RequestContext } from '../../api/api.ts';
import { byName, isFailure } from '../../api/partition.ts';
import { coordinatorFailure } from '../../coordinator/failure.ts';
import { ERRORS } from '../../error-codes.ts';
import { readableTopic } from '../../filtered/readable-topic.ts';
import { consumerGroupHeartbeatSchema } from '../../schema/consumer-group-heartbeat.ts';
import type { RequestOf } from '../../schema/table.ts';
import { failure } from '../../storage-errors.ts';
import { callGroup, groupFor } from '../call-group.ts';
import { ASSIGNORS } from './assignors.ts';
import type { AcceptedHeartbeat, ConsumerHeartbeatAnswer, ConsumerHeartbeatCommand, Refusal } from './commands.ts';
import { JOIN_EPOCH, STATIC_LEAVE_EPOCH } from './consumer-group.ts';
import { partitionsFrom } from './partitions.ts';
import { areValidIds, MAX_ID_LENGTH, subscriptionProblem } from './subscription-limits.ts';
import { topicLookup } from './topic-lookup.ts';

type Request = RequestOf<typeof consumerGroupHeartbeatSchema>;

export const consumerGroupHeartbeat: Api = defineApi(consumerGroupHeartbeatSchema, async (request, context) => {
  // from version 1, clients choose their member id (KIP-1082)
  const needsId = context.version === 0 && request.memberId === '' && request.memberEpoch === JOIN_EPOCH;
  const memberId = needsId ? context.services.random.uuid() : request.memberId;
  // matching a regular expression takes time, and a leave that follows must not overtake the join
  const release = context.hold();
  const answer = await heartbeat({ ...request, memberId }, context).finally(release);
  if ('error' in answer) {
    // librdkafka does not show the message
    context.logger.debug({ group: request.groupId, memberId, reason: answer.message }, 'refused a group heartbeat');
    context.services.metrics.error(ERRORS[answer.error]);
    return { errorCode: ERRORS[answer.error], errorMessage: answer.message, memberEpoch: 0, heartbeatIntervalMs: 0 };
  }
  const { epoch, intervalMs, assignment } = answer;
  return {
    errorCode: ERRORS.NONE,
    memberId,
    memberEpoch: epoch,
    heartbeatIntervalMs: intervalMs,
    assignment: assignment && {
      topicPartitions: [...assignment].map(([topicId, partitions]) => ({ topicId, partitions })),
    },
  };
});

async function heartbeat(request: Request, context: RequestContext): Promise<AcceptedHeartbeat | Refusal> {
  const group = groupFor(context, 'read', request.groupId);
  if (isFailure(group)) return group;
  const refusal = validate(request) ?? validateTopics(request, context);
  if (refusal !== undefined) return refusal;
  const command = commandOf(group.id, request, context);
  const run = (more: Pick<ConsumerHeartbeatCommand, 'matches'>) =>
    callGroup<ConsumerHeartbeatAnswer>(context, group.id, (to) => ({ ...command, ...more, user: group.user, to }));
  const first = await run({});
  if (!('unmatched' in first)) return first;
  const names = await context.services.patterns
    .matching(first.unmatched, context.principal.name)
    .catch((error: unknown) => coordinatorFailure(error, context));
  if (typeof names === 'string') return failure('INVALID_REGULAR_EXPRESSION', names);
  if (isFailure(names)) return names;
  // the client has given up on this heartbeat, and may have sent a newer one
  if (context.signal.aborted) return failure('NOT_COORDINATOR', 'the connection is closing');
  const second = await run({ matches: { regex: first.unmatched, names } });
  return 'unmatched' in second ? failure('COORDINATOR_LOAD_IN_PROGRESS', 'the subscription has just changed') : second;
}

function validate(request: Request): Refusal | undefined {
  const { memberEpoch, serverAssignor, subscribedTopicNames: names } = request;
  const invalid = (message: string): Refusal => failure('INVALID_REQUEST', message);
  if (request.groupId === '') return invalid('the group id is empty');
  if (!areValidIds(request.memberId, request.instanceId, request.rackId))
    return invalid(`member, instance and rack ids must have 1 to ${MAX_ID_LENGTH} characters, and no U+0000`);
  if (memberEpoch < STATIC_LEAVE_EPOCH) return invalid(`${memberEpoch} is not a member epoch`);
  if (memberEpoch === STATIC_LEAVE_EPOCH && request.instanceId === null)
    return invalid('only a static member can leave temporarily');
  if (serverAssignor !== null && !ASSIGNORS.some((name) => name === serverAssignor))
    return failure('UNSUPPORTED_ASSIGNOR', `set group.remote.assignor to ${ASSIGNORS.join(' or ')}`);
  const problem = names === null ? undefined : subscriptionProblem(names);
  return problem === undefined ? undefined : invalid(problem);
}

/** A member may subscribe to a topic that does not exist yet, but not to one that it may not describe. */
function validateTopics({ subscribedTopicNames }: Request, context: RequestContext): Refusal | undefined {
  for (const name of subscribedTopicNames ?? []) {
    const topic = readableTopic(context, 'describe', byName(name));
    if (isFailure(topic) && topic.error === 'TOPIC_AUTHORIZATION_FAILED') return topic;
  }
  return undefined;
}

function commandOf(group: string, request: Request, context: RequestContext): Omit<ConsumerHeartbeatCommand, 'to'> {
  const { rebalanceTimeoutMs, subscribedTopicNames: names, topicPartitions: owned } = request;
  return {
    type: 'consumerHeartbeat',
    group,
    memberId: request.memberId,
    epoch: request.memberEpoch,
    instanceId: request.instanceId,
    rackId: request.rackId,
    clientId: (context.clientId ?? '').slice(0, MAX_ID_LENGTH),
    clientHost: context.clientHost,
    rebalanceTimeoutMs: rebalanceTimeoutMs < 0 ? null : rebalanceTimeoutMs,
    topicNames: names && [...new Set(names)].sort(),
    regex: request.subscribedTopicRegex,
    assignor: ASSIGNORS.find((name) => name === request.serverAssignor) ?? null,
    owned: owned && partitionsFrom(owned.map(({ topicId, partitions }) => [topicId, partitions])),
    lookup: topicLookup(context),
  };
}
