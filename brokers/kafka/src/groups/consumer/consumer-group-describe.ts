import { type Api, defineApi, MAX_CONCURRENT_CALLS, type RequestContext } from '../../api/api.ts';
import { authorizedOperations } from '../../api/authorized-operations.ts';
import { outcomeOf } from '../../api/outcome.ts';
import { isFailure } from '../../api/partition.ts';
import { ERRORS } from '../../error-codes.ts';
import { consumerGroupDescribeSchema } from '../../schema/consumer-group-describe.ts';
import { failure, type KafkaFailure } from '../../storage-errors.ts';
import { callGroup, groupFor } from '../call-group.ts';
import type { DescribedGroup } from '../commands.ts';
import type { ConsumerMember } from './consumer-group.ts';
import { withNames } from './describe.ts';
import { mayDescribe } from './topic-lookup.ts';

const MEMBER_TYPES = { classic: 0, consumer: 1 } as const;
/** Once a response has this many members, topics and partitions, its other groups get a retriable error. */
const MAX_ITEMS = 1_000_000;
const UNDESCRIBED = { groupState: '', groupEpoch: 0, assignmentEpoch: 0, assignorName: '', members: [] };

export const consumerGroupDescribe: Api = defineApi(
  consumerGroupDescribeSchema,
  async ({ groupIds, includeAuthorizedOperations }, context) => {
    const budget = { items: MAX_ITEMS };
    const describeOne = async (groupId: string) => {
      const found = await describe(groupId, context, budget);
      if (isFailure(found)) return { groupId, ...outcomeOf(found, context), ...UNDESCRIBED };
      const operations = includeAuthorizedOperations && {
        authorizedOperations: authorizedOperations(context, { type: 'group', name: groupId }),
      };
      return { groupId, ...found, ...operations };
    };
    return { groups: await context.pace.map([...new Set(groupIds)], describeOne, MAX_CONCURRENT_CALLS) };
  },
);

async function describe(name: string, context: RequestContext, budget: { items: number }) {
  const group = groupFor(context, 'describe', name);
  if (isFailure(group)) return group;
  if (name === '') return failure('INVALID_GROUP_ID', 'the group id is empty');
  if (budget.items <= 0) return responseFull();
  const answer = await callGroup<DescribedGroup | null>(context, group.id, (to) => ({
    type: 'describe',
    group: group.id,
    to,
  }));
  if (answer === null) return failure('GROUP_ID_NOT_FOUND', `Group ${name} not found.`);
  if (isFailure(answer)) return answer;
  const { consumer } = answer;
  // admin clients then fall back to DescribeGroups
  if (consumer === undefined) return failure('GROUP_ID_NOT_FOUND', `Group ${name} is not a consumer group.`);
  if (budget.items <= 0) return responseFull();
  for (const member of consumer.members) budget.items -= itemsOf(member);
  const { storage } = context.services;
  const members = await context.pace.map(consumer.members, (member) => ({
    memberId: member.id,
    instanceId: member.instanceId,
    rackId: member.rackId,
    memberEpoch: member.epoch,
    clientId: member.clientId,
    clientHost: `/${member.clientHost}`,
    subscribedTopicNames: member.topicNames,
    subscribedTopicRegex: member.regex,
    assignment: { topicPartitions: withNames(member.assigned, consumer, storage) },
    targetAssignment: { topicPartitions: withNames(member.target, consumer, storage) },
    memberType: MEMBER_TYPES[member.classic === null ? 'consumer' : 'classic'],
  }));
  const topics = members.flatMap(({ assignment, targetAssignment }) =>
    [...assignment.topicPartitions, ...targetAssignment.topicPartitions].map(({ topicName }) => topicName),
  );
  if (![...new Set(topics)].every((topic) => mayDescribe(context, topic)))
    return failure('TOPIC_AUTHORIZATION_FAILED', `${context.principal.name} may not describe all topics of the group`);
  return {
    errorCode: ERRORS.NONE,
    groupState: consumer.state,
    groupEpoch: consumer.epoch,
    assignmentEpoch: consumer.assignmentEpoch,
    assignorName: consumer.assignor,
    members,
  };
}

function itemsOf({ topicNames, assigned, target }: ConsumerMember): number {
  return [...assigned.values(), ...target.values()].reduce(
    (sum, { length }) => sum + 1 + length,
    1 + topicNames.length,
  );
}

function responseFull(): KafkaFailure {
  return failure('COORDINATOR_LOAD_IN_PROGRESS', 'the response is full: describe this group in another request');
}
