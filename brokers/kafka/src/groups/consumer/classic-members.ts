/**
 * Serves members of the classic protocol in a group that uses the consumer protocol. Their generation is their member
 * epoch. None of them is the leader: JoinGroup reconciles the member at once, and SyncGroup returns the result.
 */
import { lruCache } from '@robustmq/core/internal/runtime';
import type { ErrorName } from '../../error-codes.ts';
import type { HeartbeatCommand, JoinCommand, LeaveCommand, SyncCommand } from '../commands.ts';
import { CONSUMER, ownedPartitions, rackOf, subscribedTopics } from '../consumer-protocol.ts';
import { EMPTY_BYTES, type JoinAnswer, type SyncAnswer } from '../members.ts';
import { joinError, syncError } from '../rebalance.ts';
import { admittedTopics } from './admitted-topics.ts';
import { type ConsumerGroup, type ConsumerMember, JOIN_EPOCH, newMember } from './consumer-group.ts';
import { type GroupChange, renewDeadlines } from './group-change.ts';
import { byTopicId, classicAssignment } from './migration.ts';
import { NO_PARTITIONS } from './partitions.ts';
import { canProgress, reconcile } from './reconcile.ts';
import { areValidIds, areValidProtocols, MAX_ID_LENGTH, subscriptionProblem } from './subscription-limits.ts';
import type { TopicLookup } from './subscriptions.ts';
import { updateMember } from './target.ts';

export function classicJoin(change: GroupChange, command: JoinCommand): JoinAnswer {
  const { group, step } = change;
  const { instanceId, sessionTimeoutMs, lookup } = command;
  const id = command.memberId === '' ? command.freshId : command.memberId;
  const before = instanceId === null ? group.members.get(id) : group.staticMember(instanceId);
  const refusal = joinRefusal(change, before, command);
  if (refusal === 'MEMBER_ID_REQUIRED') {
    group.pendingIds ??= lruCache(step.settings.groupMaxMembers);
    group.pendingIds.set(id, true);
  }
  if (refusal !== undefined) return joinError(refusal, refusal === 'MEMBER_ID_REQUIRED' ? id : command.memberId);
  const metadata = command.protocols[0]?.metadata ?? EMPTY_BYTES;
  const names = subscribedTopics(metadata);
  if (names === undefined) return joinError('INCONSISTENT_GROUP_PROTOCOL', command.memberId);
  const topicNames = [...new Set(names)].sort();
  if (subscriptionProblem(topicNames) !== undefined) return joinError('INVALID_REQUEST', command.memberId);
  const topics = admittedTopics(group, { before, requested: { topicNames, regex: '' }, lookup }, step);
  if ('error' in topics) return joinError(topics.error, command.memberId);
  group.pendingIds?.delete(id);
  const protocols = command.protocols.map(({ name }) => name);
  const requested: ConsumerMember = {
    ...(before ?? newMember(id, instanceId)),
    id,
    rackId: rackOf(metadata),
    clientId: command.clientId.slice(0, MAX_ID_LENGTH),
    clientHost: command.clientHost,
    rebalanceTimeoutMs: command.rebalanceTimeoutMs > 0 ? command.rebalanceTimeoutMs : sessionTimeoutMs,
    topicNames,
    regex: '',
    assignor: null,
    classic: { sessionTimeoutMs, protocols },
  };
  const updated = updateMember(change, before, requested, topics, lookup);
  const owned = before?.id === id ? byTopicId(ownedPartitions(metadata), lookup) : NO_PARTITIONS;
  const member = reconcile(change, updated, owned);
  renewDeadlines(group, member, step);
  expectNextRequest(change, member);
  return { ...joinError('NONE', id), generation: member.epoch, protocolType: CONSUMER, protocol: protocols[0] ?? null };
}

function joinRefusal(
  { group, step }: GroupChange,
  before: ConsumerMember | undefined,
  { memberId, instanceId, protocolType, protocols, requiresKnownMemberId }: JoinCommand,
): ErrorName | undefined {
  if (before === undefined && group.members.size >= step.settings.groupMaxMembers) return 'GROUP_MAX_SIZE_REACHED';
  const names = protocols.map(({ name }) => name);
  if (!areValidProtocols(names) || !areValidIds(instanceId)) return 'INVALID_REQUEST';
  // the classic members need a common strategy for when the group returns to their protocol
  const others = [...group.members.values()].filter((member) => member !== before);
  const isCommon = (name: string): boolean => others.every(({ classic }) => classic?.protocols.includes(name) ?? true);
  if (protocolType !== CONSUMER || !names.some(isCommon)) return 'INCONSISTENT_GROUP_PROTOCOL';
  if (memberId === '') return instanceId === null && requiresKnownMemberId ? 'MEMBER_ID_REQUIRED' : undefined;
  // a member that was removed must learn that it has lost its partitions, or it would commit their old offsets
  if (instanceId === null && before === undefined)
    return group.pendingIds?.has(memberId) && areValidIds(memberId) ? undefined : 'UNKNOWN_MEMBER_ID';
  const member = classicMember(group, { memberId, instanceId });
  return typeof member === 'string' ? member : undefined;
}

export function classicSync(change: GroupChange, command: SyncCommand): SyncAnswer {
  const { group } = change;
  const member = currentMember(change, command);
  if (typeof member === 'string') return syncError(member);
  const protocol = member.classic?.protocols[0] ?? null;
  if ((command.protocolType ?? CONSUMER) !== CONSUMER || (command.protocol ?? protocol) !== protocol)
    return syncError('INCONSISTENT_GROUP_PROTOCOL');
  if (member.epoch < group.assignmentEpoch && member.revoking.size === 0) return syncError('REBALANCE_IN_PROGRESS');
  if (member.revoking.size === 0) group.deadlinesOf(member).rebalance = Number.POSITIVE_INFINITY;
  return { error: 'NONE', protocolType: CONSUMER, protocol, assignment: classicAssignment(group, member) };
}

export function classicHeartbeat(change: GroupChange, command: HeartbeatCommand): ErrorName {
  const member = currentMember(change, command);
  if (typeof member === 'string') return member;
  if (!canProgress(change.group, member)) return 'NONE';
  expectNextRequest(change, member);
  return 'REBALANCE_IN_PROGRESS';
}

/** An administrator may also remove members of the consumer protocol with this request. */
export function classicLeave(change: GroupChange, { members }: LeaveCommand): ErrorName[] {
  const { group } = change;
  return members.map(({ memberId, instanceId }) => {
    const member = instanceId === null ? group.members.get(memberId) : group.staticMember(instanceId);
    if (member === undefined) return 'UNKNOWN_MEMBER_ID';
    if (memberId !== '' && memberId !== member.id) return 'FENCED_INSTANCE_ID';
    change.remove(member);
    return 'NONE';
  });
}

/** Validates the member, renews its session, and resolves its subscription again. */
function currentMember(
  change: GroupChange,
  command: Pick<HeartbeatCommand, 'memberId' | 'instanceId' | 'generation'> & { readonly lookup: TopicLookup },
): ConsumerMember | ErrorName {
  const member = classicMember(change.group, command);
  if (typeof member === 'string') return member;
  if (command.generation !== member.epoch || member.epoch === JOIN_EPOCH) return 'ILLEGAL_GENERATION';
  const topics = admittedTopics(
    change.group,
    { before: member, requested: member, lookup: command.lookup },
    change.step,
  );
  if ('error' in topics) return topics.error;
  renewDeadlines(change.group, member, change.step);
  return updateMember(change, member, member, topics, command.lookup);
}

function classicMember(
  group: ConsumerGroup,
  { memberId, instanceId }: Pick<HeartbeatCommand, 'memberId' | 'instanceId'>,
): ConsumerMember | ErrorName {
  const member = instanceId === null ? group.members.get(memberId) : group.staticMember(instanceId);
  if (member === undefined) return 'UNKNOWN_MEMBER_ID';
  if (member.id !== memberId) return 'FENCED_INSTANCE_ID';
  return member.classic === null ? 'UNKNOWN_MEMBER_ID' : member;
}

/** The member must send its JoinGroup or SyncGroup within its rebalance timeout. */
function expectNextRequest({ group, step }: GroupChange, member: ConsumerMember): void {
  const deadlines = group.deadlinesOf(member);
  deadlines.rebalance = Math.min(deadlines.rebalance, step.now + member.rebalanceTimeoutMs);
}
