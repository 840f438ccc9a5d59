import { unknownQueue } from '@robustmq/broker-common/internal/queue';
import type { Topic } from '@robustmq/core';
import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { authorizedOperations } from '../api/authorized-operations.ts';
import { outcomeOf } from '../api/outcome.ts';
import { byName, isFailure, topicFor } from '../api/partition.ts';
import { shareGroupDescribeSchema } from '../schema/share-group-describe.ts';
import { withQueue } from './queue-for.ts';
import { assignmentOf, epochOf } from './share-group-heartbeat.ts';

export const shareGroupDescribe: Api = defineApi(
  shareGroupDescribeSchema,
  async ({ groupIds, includeAuthorizedOperations }, context) => {
    return { groups: await context.pace.map(groupIds, (id) => describe(id, includeAuthorizedOperations, context)) };
  },
);

export function stateOf(members: number): 'Stable' | 'Empty' {
  return members > 0 ? 'Stable' : 'Empty';
}

async function describe(groupId: string, withOperations: boolean, context: RequestContext) {
  const found = await withQueue(context, 'describe', groupId, async (queue) => {
    const details = await context.services.queues.describe(queue);
    if (details === undefined) throw unknownQueue(groupId);
    return details;
  });
  const group = { groupId, groupEpoch: 0, assignmentEpoch: 0, assignorName: 'all' };
  if (isFailure(found)) return { ...group, ...outcomeOf(found, context), groupState: '', members: [] };
  const members = found.members.map(({ id, clientId, host, topics: names }) => {
    const seen = names.map((name) => ({ name, topic: topicFor(context, 'describe', byName(name)) }));
    const shown = seen.filter(({ topic }) => !isFailure(topic) || topic.error !== 'TOPIC_AUTHORIZATION_FAILED');
    const topics = seen.flatMap(({ topic }): Topic[] => (isFailure(topic) ? [] : [topic]));
    return {
      memberId: id,
      memberEpoch: epochOf(topics),
      clientId,
      clientHost: host,
      subscribedTopicNames: shown.map(({ name }) => name),
      assignment: { topicPartitions: assignmentOf(topics) },
    };
  });
  return {
    ...group,
    ...outcomeOf(undefined, context),
    groupState: stateOf(members.length),
    members,
    ...(withOperations && { authorizedOperations: authorizedOperations(context, { type: 'group', name: groupId }) }),
  };
}
