import { unpooledCopy } from '@robustmq/core/internal/runtime';
import { type Api, defineApi } from '../api/api.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS, type ErrorName } from '../error-codes.ts';
import { joinGroupSchema } from '../schema/join-group.ts';
import { callGroupAndWait, groupFor } from './call-group.ts';
import type { JoinCommand } from './commands.ts';
import { topicLookup } from './consumer/topic-lookup.ts';
import { CONSUMER, subscribedTopics } from './consumer-protocol.ts';
import type { Groups } from './groups.ts';
import { EMPTY_BYTES, type Group, type JoinAnswer, type Member, metadataOf, type Protocol } from './members.ts';
import {
  answerJoin,
  answerSync,
  completeIfAllJoined,
  fitOneBatch,
  joinError,
  joinResult,
  rebalance,
  remove,
  renewSession,
} from './rebalance.ts';
import { headRecord, memberRecord } from './records.ts';
import type { StepContext } from './step-context.ts';

/**
 * The limit on the protocol metadata of all members of a group combined. It is held in memory and sent to the leader in
 * one response.
 */
const MAX_METADATA_BYTES = 4 * 1024 * 1024;
/** A member id starts with the instance id or client id, truncated to this length. */
const MAX_MEMBER_ID_PREFIX = 255;

export const joinGroup: Api = defineApi(joinGroupSchema, async (request, context) => {
  const { services, version } = context;
  const { memberId, groupInstanceId: instanceId, sessionTimeoutMs, protocolType } = request;
  const clientId = context.clientId ?? '';
  const name = (instanceId ?? clientId).replaceAll('\u0000', '').slice(0, MAX_MEMBER_ID_PREFIX);
  const group = groupFor(context, 'read', request.groupId);
  const answer = isFailure(group)
    ? group
    : await callGroupAndWait<JoinAnswer>(context, group.id, (to) => ({
        type: 'join',
        group: group.id,
        user: group.user,
        memberId,
        instanceId,
        clientId,
        clientHost: context.clientHost,
        sessionTimeoutMs,
        protocolType,
        rebalanceTimeoutMs: request.rebalanceTimeoutMs,
        // copy the metadata, because the request buffer is not retained
        protocols: request.protocols.map(({ name, metadata }) => ({ name, metadata: unpooledCopy(metadata) })),
        freshId: `${name}-${services.random.uuid()}`,
        requiresKnownMemberId: version >= 4,
        canSkipAssignment: version >= 9,
        lookup: topicLookup(context),
        to,
      }));
  const result = isFailure(answer) ? joinError(answer.error, memberId) : answer;
  if (result.error !== 'NONE') services.metrics.error(ERRORS[result.error]);
  const { reason } = request;
  context.logger.debug(
    { group: request.groupId, ...result, members: result.members.length, reason },
    'handled a JoinGroup request',
  );
  return {
    errorCode: ERRORS[result.error],
    generationId: result.generation,
    protocolType: result.protocolType,
    protocolName: result.protocol ?? (version < 7 ? '' : null),
    leader: result.leader,
    skipAssignment: result.skipAssignment,
    memberId: result.memberId,
    members: result.members.map((member) => ({
      memberId: member.memberId,
      groupInstanceId: member.instanceId,
      metadata: member.metadata,
    })),
  };
});

export function join(groups: Groups, command: JoinCommand, step: StepContext): void {
  const { memberId, instanceId, freshId, to } = command;
  const refuse = (error: ErrorName, id = memberId): void => step.answer(to, joinError(error, id));
  const isNew = memberId === '';
  const early = validateJoin(groups, command, step);
  if (early !== undefined) {
    refuse(early);
    return;
  }
  const group = groups.add(command.group);
  // a group of the consumer protocol gets here only if it is empty
  if (group.consumer !== undefined) group.useClassicProtocol(group.consumer.epoch);
  const member = group.members.get(memberId);
  if (!hasCapacity(group, member, command, step)) {
    if (member !== undefined) remove(group, member, step);
    refuse('GROUP_MAX_SIZE_REACHED', '');
    completeIfAllJoined(group, step);
  } else if (!group.accepts(command.protocolType, command.protocols)) refuse('INCONSISTENT_GROUP_PROTOCOL');
  else if (isNew && instanceId !== null) {
    const known = group.members.get(group.instances.get(instanceId) ?? '');
    if (known === undefined) add(group, freshId, command, step);
    else rejoinStatic(group, known, command, step);
  } else if (isNew && command.requiresKnownMemberId) {
    group.pendingMembers.set(freshId, step.now + command.sessionTimeoutMs);
    refuse('MEMBER_ID_REQUIRED', freshId);
  } else if (isNew) add(group, freshId, command, step);
  else if (group.pendingMembers.delete(memberId)) add(group, memberId, command, step);
  else {
    const refusal = group.validateMember(memberId, instanceId);
    if (refusal !== undefined || member === undefined) refuse(refusal ?? 'UNKNOWN_MEMBER_ID');
    else rejoin(group, member, command, step);
  }
}

/** Checks that do not depend on the group's phase or members. */
export function validateJoin(groups: Groups, command: JoinCommand, { settings }: StepContext): ErrorName | undefined {
  const { sessionTimeoutMs } = command;
  if (command.group === '') return 'INVALID_GROUP_ID';
  if (sessionTimeoutMs < settings.groupMinSessionTimeoutMs || sessionTimeoutMs > settings.groupMaxSessionTimeoutMs)
    return 'INVALID_SESSION_TIMEOUT';
  if (groups.get(command.group) !== undefined) return undefined;
  if (command.memberId !== '') return 'UNKNOWN_MEMBER_ID';
  return groups.isFull ? 'GROUP_MAX_SIZE_REACHED' : undefined;
}

function hasCapacity(
  group: Group,
  member: Member | undefined,
  { protocols }: JoinCommand,
  { settings }: StepContext,
): boolean {
  let bytes = protocols.reduce((sum, { metadata }) => sum + metadata.length, 0);
  let waiting = 0;
  for (const other of group.members.values()) {
    if (other.joining !== undefined) waiting++;
    if (other !== member) for (const { metadata } of other.protocols) bytes += metadata.length;
  }
  if (bytes > MAX_METADATA_BYTES || group.pendingMembers.size > settings.groupMaxMembers) return false;
  // during a rebalance, the first members to rejoin get the available slots
  if (group.phase === 'PreparingRebalance') return member?.joining !== undefined || waiting < settings.groupMaxMembers;
  return member !== undefined || group.members.size < settings.groupMaxMembers;
}

function add(group: Group, id: string, command: JoinCommand, step: StepContext): void {
  const { instanceId, clientId, clientHost } = command;
  if (group.members.size === 0) group.protocolType = command.protocolType;
  if (group.initialDelay !== undefined) group.initialDelay.grew = true;
  const member: Member = {
    id,
    instanceId,
    clientId,
    clientHost,
    assignment: EMPTY_BYTES,
    syncing: undefined,
    hasSynced: false,
    ...joinFields(command),
    isKnownToClient: instanceId !== null || command.memberId !== '',
  };
  group.members.set(id, member);
  if (instanceId !== null) {
    group.instances.set(instanceId, id);
    renameStaticMember(group, member, step);
  }
  group.leader ??= id;
  rebalance(group, step);
}

function joinFields({ sessionTimeoutMs, rebalanceTimeoutMs, protocols, to }: JoinCommand) {
  // the session timeout applies if the client sends no rebalance timeout
  const timeoutMs = rebalanceTimeoutMs > 0 ? rebalanceTimeoutMs : sessionTimeoutMs;
  return {
    sessionTimeoutMs,
    rebalanceTimeoutMs: timeoutMs,
    protocols,
    joining: to,
    expiresAt: Number.POSITIVE_INFINITY,
  };
}

/** Handles a restarted static member. If its subscription is unchanged, no rebalance is triggered. */
function rejoinStatic(group: Group, old: Member, command: JoinCommand, step: StepContext): void {
  answerJoin(old, joinError('FENCED_INSTANCE_ID', old.id), step);
  answerSync(group, old, 'FENCED_INSTANCE_ID', step);
  const { freshId: id, clientId, clientHost } = command;
  const member: Member = { ...old, id, clientId, clientHost, ...joinFields(command) };
  const leaderBefore = group.leader ?? '';
  group.members.delete(old.id);
  group.members.set(id, member);
  if (member.instanceId !== null) group.instances.set(member.instanceId, id);
  if (leaderBefore === old.id) group.leader = id;
  renameStaticMember(group, member, step);
  if (
    group.phase !== 'Stable' ||
    group.selectProtocol() !== group.protocol ||
    !hasSameSubscription(group, old, member)
  ) {
    rebalance(group, step);
    return;
  }
  const answer = joinResult(group, id);
  if (command.canSkipAssignment) answerJoin(member, { ...answer, skipAssignment: group.leader === id }, step);
  // an older client would reassign if told that it is the leader, so report its previous member id as the leader
  else answerJoin(member, { ...answer, leader: leaderBefore, members: [] }, step);
}

/**
 * Updates a static member's id in the stored generation, regardless of the current phase. Otherwise the next
 * coordinator would fence the new id, which is fatal for clients.
 */
function renameStaticMember(
  { id, storedHead: head, storedMembers, storedInstances }: Group,
  member: Member,
  step: StepContext,
): void {
  const before = storedInstances.get(member.instanceId ?? '');
  const stored = storedMembers.get(before ?? '');
  if (head === null || before === undefined || stored?.generation !== head.generation) return;
  const { clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs } = member;
  const renamed = { ...stored, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs };
  const own = [memberRecord(id, before, null), memberRecord(id, member.id, renamed)];
  // rewrite the other members too, because `__consumer_offsets` builds a group's record from the member rows in the
  // same batch as the group's head record
  const others = [...storedMembers]
    .filter(([other, { generation }]) => other !== before && generation === head.generation)
    .map(([other, row]) => memberRecord(id, other, row));
  const fitsOneBatch = fitOneBatch([...others, ...own]);
  step.records.push(...(fitsOneBatch ? others : []), ...own);
  if (head.leader === before) step.records.push(headRecord(id, { ...head, leader: member.id }));
  else if (fitsOneBatch) step.records.push(headRecord(id, head));
}

/**
 * Compares only the subscribed topics. The metadata also lists the previous assignment, which is no reason to
 * rebalance.
 */
function hasSameSubscription({ protocolType, protocol }: Group, before: Member, after: Member): boolean {
  if (protocolType !== CONSUMER) return true;
  const [old, now] = [before, after].map((member) => subscribedTopics(metadataOf(member, protocol))?.toSorted().join());
  return old === now;
}

function rejoin(group: Group, member: Member, command: JoinCommand, step: StepContext): void {
  const isSame = areSameProtocols(member.protocols, command.protocols);
  const isRetry = group.phase === 'CompletingRebalance' && isSame;
  // a leader rejoins to trigger a rebalance, for example for new partitions
  if (isRetry || (group.phase === 'Stable' && isSame && group.leader !== member.id)) {
    step.answer(command.to, joinResult(group, member.id));
    renewSession(member, step);
    return;
  }
  // the client has stopped waiting for its earlier JoinGroup
  answerJoin(member, joinError('REBALANCE_IN_PROGRESS', member.id), step);
  Object.assign(member, joinFields(command));
  rebalance(group, step);
}

function areSameProtocols(some: readonly Protocol[], others: readonly Protocol[]): boolean {
  return (
    some.length === others.length &&
    some.every(({ name, metadata }, i) => {
      const other = others[i];
      return other?.name === name && Buffer.compare(metadata, other.metadata) === 0;
    })
  );
}
