import { type Api, defineApi, type RequestContext } from '../api/api.ts';
import { isFailure } from '../api/partition.ts';
import { coordinatorFailure } from '../coordinator/failure.ts';
import { ERRORS } from '../error-codes.ts';
import { listGroupsSchema } from '../schema/list-groups.ts';
import { stateOf } from '../share/share-group-describe.ts';
import type { KafkaFailure } from '../storage-errors.ts';
import { clientGroup } from '../tenant.ts';
import type { ListCommand, ListedGroup } from './commands.ts';
import { hasCopies } from './copied-offsets.ts';
import type { Groups } from './groups.ts';
import { positionsIn } from './read-positions.ts';
import type { StepContext } from './step-context.ts';

export const listGroups: Api = defineApi(listGroupsSchema, async ({ statesFilter, typesFilter }, context) => {
  const { services, principal } = context;
  const groups = await allGroups(context);
  if (isFailure(groups)) {
    services.metrics.error(groups.code);
    return { errorCode: groups.code, groups: [] };
  }
  const mayListAll = services.authorizer.wouldAllow(principal, 'describe', { type: 'cluster' });
  const isShown = ({ group, phase, groupType }: TypedGroup): boolean => {
    const name = clientGroup(principal, group);
    if (name === undefined || !matchesFilter(statesFilter, phase) || !matchesFilter(typesFilter, groupType))
      return false;
    return mayListAll || services.authorizer.wouldAllow(principal, 'describe', { type: 'group', name });
  };
  return {
    errorCode: ERRORS.NONE,
    groups: groups.filter(isShown).map(({ group, protocolType, phase, groupType }) => ({
      groupId: clientGroup(principal, group) ?? '',
      protocolType,
      groupState: phase,
      groupType,
    })),
  };
});

function matchesFilter(filter: readonly string[], value: string): boolean {
  return filter.length === 0 || filter.some((one) => one.toLowerCase() === value.toLowerCase());
}

/** Lists the groups of this node's shards. The client queries the other nodes itself. */
async function allGroups(context: RequestContext): Promise<readonly TypedGroup[] | KafkaFailure> {
  const { groups, queues } = context.services;
  try {
    const listed = await groups.requestAll<ListedGroup>((to) => ({ type: 'list', to }));
    const share = (await queues.list('here')).map(({ name, members }) => ({
      group: name,
      protocolType: 'share',
      phase: stateOf(members),
      members,
      groupType: 'share',
    }));
    return [...listed, ...share];
  } catch (error) {
    return coordinatorFailure(error, context);
  }
}

type TypedGroup = Omit<ListedGroup, 'groupType'> & { readonly groupType: string };

export function list(groups: Groups, { copiedIn, readersOf, to }: ListCommand, step: StepContext): void {
  const listed: ListedGroup[] = [];
  const topicIds = copiedIn && new Set(copiedIn);
  const positionsOf = readersOf && positionsIn(readersOf);
  for (const group of groups) {
    const { id, protocolType, state, size, consumer, offsets } = group;
    const positions = positionsOf?.(group);
    if (positions?.length !== 0 && (topicIds === undefined || hasCopies(offsets, topicIds)))
      listed.push({
        group: id,
        protocolType,
        phase: state,
        members: size,
        groupType: consumer ? 'consumer' : 'classic',
        ...(positions && { positions }),
      });
  }
  step.answer(to, listed);
}
