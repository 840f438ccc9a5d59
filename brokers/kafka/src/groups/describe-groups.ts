import { type Api, defineApi, MAX_CONCURRENT_CALLS, type RequestContext } from '../api/api.ts';
import { authorizedOperations } from '../api/authorized-operations.ts';
import { outcomeOf } from '../api/outcome.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { describeGroupsSchema } from '../schema/describe-groups.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { callGroup, groupFor } from './call-group.ts';
import type { DescribeCommand, DescribedGroup } from './commands.ts';
import { describeConsumerGroup } from './consumer/describe.ts';
import type { Groups } from './groups.ts';
import type { StepContext } from './step-context.ts';

export const describeGroups: Api = defineApi(
  describeGroupsSchema,
  async ({ groups, includeAuthorizedOperations }, context) => {
    const described = async (name: string) => ({
      ...(await describe(name, context)),
      groupId: name,
      ...(includeAuthorizedOperations && {
        authorizedOperations: authorizedOperations(context, { type: 'group', name }),
      }),
    });
    return { groups: await context.pace.map(groups, described, MAX_CONCURRENT_CALLS) };
  },
);

async function describe(name: string, context: RequestContext) {
  const group = groupFor(context, 'describe', name);
  const answer = isFailure(group)
    ? group
    : await callGroup<DescribedGroup | null>(context, group.id, (to) => ({
        type: 'describe',
        group: group.id,
        to,
      }));
  if (answer === null) return unknownGroupResult(failure('GROUP_ID_NOT_FOUND', `Group ${name} not found.`), context);
  if (isFailure(answer)) return errorResult(answer, '', context);
  if (answer.consumer !== undefined)
    return unknownGroupResult(failure('GROUP_ID_NOT_FOUND', `Group ${name} is not a classic group.`), context);
  return {
    errorCode: ERRORS.NONE as number,
    groupState: answer.phase as string,
    protocolType: answer.protocolType,
    protocolData: answer.phase === 'Stable' ? (answer.protocol ?? '') : '',
    members: answer.members.map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      clientId: member.clientId,
      clientHost: `/${member.clientHost}`,
      memberMetadata: member.metadata,
      memberAssignment: member.assignment,
    })),
  };
}

/** Before version 6, an unknown group is reported as Dead without an error. */
function unknownGroupResult(failed: KafkaFailure, context: RequestContext) {
  const shown = errorResult(failed, 'Dead', context);
  return context.version >= 6 ? shown : { ...shown, errorCode: ERRORS.NONE };
}

function errorResult(failed: KafkaFailure, groupState: string, context: RequestContext) {
  return { ...outcomeOf(failed, context), groupState, protocolType: '', protocolData: '', members: [] };
}

export function describeGroup(groups: Groups, { group: id, to }: DescribeCommand, step: StepContext): void {
  const group = groups.get(id);
  if (group === undefined) {
    step.answer(to, null);
    return;
  }
  const { phase, protocolType, protocol } = group;
  const consumer = group.consumer && { consumer: describeConsumerGroup(group.consumer) };
  step.answer(to, { phase, protocolType, protocol, members: group.describeMembers(), ...consumer });
}
