import { type Api, defineApi } from '../api/api.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS, type ErrorName } from '../error-codes.ts';
import { joinGroupRequest, joinGroupResponse } from '../schema/join-group.ts';
import { askAndWait, groupFor } from './ask.ts';
import { CONSUMER, subscribedTopics } from './consumer-protocol.ts';
import type { Groups } from './groups.ts';
import { type Group, type JoinAnswer, type Member, metadataOf, NOTHING, type Protocol } from './members.ts';
import {
  answerJoin,
  answerSync,
  completeIfAllJoined,
  fitOneBatch,
  heard,
  joined,
  notJoined,
  rebalance,
  remove,
} from './rebalance.ts';
import { headRecord, memberRecord } from './records.ts';
import type { Reply, Turn } from './turn.ts';

/** Of all members of a group together: they are in memory, and the leader gets them in one answer. */
const MAX_METADATA_BYTES = 4 * 1024 * 1024;
/** A member id begins with what its client calls itself; longer names are cut. */
const MAX_NAME = 255;

export const joinGroup: Api = defineApi({
  key: 11,
  name: 'JoinGroup',
  request: joinGroupRequest,
  response: joinGroupResponse,
  async handle(request, context) {
    const { services, version } = context;
    const { memberId, groupInstanceId: instanceId, sessionTimeoutMs, protocolType } = request;
    const clientId = context.clientId ?? '';
    const name = (instanceId ?? clientId).replaceAll('\u0000', '').slice(0, MAX_NAME);
    const group = groupFor(context, 'read', request.groupId);
    const answer = isFailure(group)
      ? group
      : await askAndWait<JoinAnswer>(context, group.id, (to) => ({
          ...{ type: 'join', group: group.id, memberId, instanceId, clientId, clientHost: context.clientHost },
          ...{ sessionTimeoutMs, protocolType },
          rebalanceTimeoutMs: request.rebalanceTimeoutMs,
          // the request's frame is not kept
          protocols: request.protocols.map(({ name, metadata }) => ({ name, metadata: Buffer.from(metadata) })),
          freshId: `${name}-${services.random.uuid()}`,
          ...{ takesIdFirst: version >= 4, canSkipAssignment: version >= 9, to },
        }));
    const told = isFailure(answer) ? notJoined(answer.error, memberId) : answer;
    if (told.error !== 'NONE') services.metrics.error(ERRORS[told.error]);
    const { reason } = request;
    context.logger.debug({ group: request.groupId, ...told, members: told.members.length, reason }, 'a member joins');
    return {
      errorCode: ERRORS[told.error],
      generationId: told.generation,
      protocolType: told.protocolType,
      protocolName: told.protocol ?? (version < 7 ? '' : null),
      leader: told.leader,
      skipAssignment: told.skipAssignment,
      memberId: told.memberId,
      members: told.members.map((member) => ({
        ...{ memberId: member.memberId, groupInstanceId: member.instanceId, metadata: member.metadata },
      })),
    };
  },
});

export interface JoinCommand {
  readonly type: 'join';
  readonly group: string;
  /** Empty for a client that has none yet. */
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly sessionTimeoutMs: number;
  readonly rebalanceTimeoutMs: number;
  readonly protocolType: string;
  readonly protocols: readonly Protocol[];
  /** The member id, should it need one. */
  readonly freshId: string;
  /** The client gets its id first, and joins with that: a client that gives up too early leaves no member behind. */
  readonly takesIdFirst: boolean;
  /** The client understands that it leads, and has nothing to assign. */
  readonly canSkipAssignment: boolean;
  readonly to: Reply<JoinAnswer>;
}

export function join(groups: Groups, command: JoinCommand, turn: Turn): void {
  const { memberId, instanceId, freshId, to } = command;
  const refuse = (error: ErrorName, id = memberId): void => turn.answer(to, notJoined(error, id));
  const isNew = memberId === '';
  const early = earlyRefusal(groups, command, turn);
  if (early !== undefined) {
    refuse(early);
    return;
  }
  const group = groups.add(command.group);
  const member = group.members.get(memberId);
  if (!hasRoom(group, member, command, turn)) {
    if (member !== undefined) remove(group, member, turn);
    refuse('GROUP_MAX_SIZE_REACHED', '');
    completeIfAllJoined(group, turn);
  } else if (!group.accepts(command.protocolType, command.protocols)) refuse('INCONSISTENT_GROUP_PROTOCOL');
  else if (isNew && instanceId !== null) {
    const known = group.members.get(group.instances.get(instanceId) ?? '');
    if (known === undefined) add(group, freshId, command, turn);
    else comeBack(group, known, command, turn);
  } else if (isNew && command.takesIdFirst) {
    group.promised.set(freshId, turn.now + command.sessionTimeoutMs);
    refuse('MEMBER_ID_REQUIRED', freshId);
  } else if (isNew) add(group, freshId, command, turn);
  else if (group.promised.delete(memberId)) add(group, memberId, command, turn);
  else {
    const refusal = group.refusal(memberId, instanceId);
    if (refusal !== undefined || member === undefined) refuse(refusal ?? 'UNKNOWN_MEMBER_ID');
    else joinAgain(group, member, command, turn);
  }
}

/** What is wrong whatever the state of the group. */
function earlyRefusal(groups: Groups, command: JoinCommand, { settings }: Turn): ErrorName | undefined {
  const { sessionTimeoutMs } = command;
  if (command.group === '') return 'INVALID_GROUP_ID';
  if (sessionTimeoutMs < settings.groupMinSessionTimeoutMs || sessionTimeoutMs > settings.groupMaxSessionTimeoutMs)
    return 'INVALID_SESSION_TIMEOUT';
  if (groups.get(command.group) !== undefined) return undefined;
  if (command.memberId !== '') return 'UNKNOWN_MEMBER_ID';
  return groups.isFull ? 'GROUP_MAX_SIZE_REACHED' : undefined;
}

function hasRoom(group: Group, member: Member | undefined, { protocols }: JoinCommand, { settings }: Turn): boolean {
  let bytes = protocols.reduce((sum, { metadata }) => sum + metadata.length, 0);
  let waiting = 0;
  for (const other of group.members.values()) {
    if (other.joining !== undefined) waiting++;
    if (other !== member) for (const { metadata } of other.protocols) bytes += metadata.length;
  }
  if (bytes > MAX_METADATA_BYTES || group.promised.size > settings.groupMaxMembers) return false;
  // while all join again, the places go to those who come first
  if (group.phase === 'PreparingRebalance') return member?.joining !== undefined || waiting < settings.groupMaxMembers;
  return member !== undefined || group.members.size < settings.groupMaxMembers;
}

function add(group: Group, id: string, command: JoinCommand, turn: Turn): void {
  const { instanceId, clientId, clientHost } = command;
  if (group.members.size === 0) group.protocolType = command.protocolType;
  if (group.gathering !== undefined) group.gathering.grew = true;
  const member: Member = {
    ...{ id, instanceId, clientId, clientHost, assignment: NOTHING, syncing: undefined, hasSynced: false },
    ...joiningBy(command),
    isNamed: instanceId !== null || command.memberId !== '',
  };
  group.members.set(id, member);
  if (instanceId !== null) {
    group.instances.set(instanceId, id);
    rename(group, member, turn);
  }
  group.leader ??= id;
  rebalance(group, turn);
}

function joiningBy({ sessionTimeoutMs, rebalanceTimeoutMs, protocols, to }: JoinCommand) {
  // without one of its own, one time-out stands for both
  const patience = rebalanceTimeoutMs > 0 ? rebalanceTimeoutMs : sessionTimeoutMs;
  return {
    sessionTimeoutMs,
    rebalanceTimeoutMs: patience,
    protocols,
    joining: to,
    expiresAt: Number.POSITIVE_INFINITY,
  };
}

/** A static member's program was started anew. When it wants what it wanted before, nobody else hears of it. */
function comeBack(group: Group, old: Member, command: JoinCommand, turn: Turn): void {
  answerJoin(old, notJoined('FENCED_INSTANCE_ID', old.id), turn);
  answerSync(group, old, 'FENCED_INSTANCE_ID', turn);
  const { freshId: id, clientId, clientHost } = command;
  const member: Member = { ...old, id, clientId, clientHost, ...joiningBy(command) };
  const leaderBefore = group.leader ?? '';
  group.members.delete(old.id);
  group.members.set(id, member);
  if (member.instanceId !== null) group.instances.set(member.instanceId, id);
  if (leaderBefore === old.id) group.leader = id;
  rename(group, member, turn);
  if (group.phase !== 'Stable' || group.vote() !== group.protocol || !readsTheSame(group, old, member)) {
    rebalance(group, turn);
    return;
  }
  const answer = joined(group, id);
  if (command.canSkipAssignment) answerJoin(member, { ...answer, skipAssignment: group.leader === id }, turn);
  // an older client that reads that it leads would assign anew: it is told that the member which it was does
  else answerJoin(member, { ...answer, leader: leaderBefore, members: [] }, turn);
}

/**
 * Renames a static member in the generation that is stored, whatever the phase now. Another owner would take its new id for an impostor's otherwise, and no client
 * gets over that.
 */
function rename({ id, storedHead: head, storedMembers, storedInstances }: Group, member: Member, turn: Turn): void {
  const before = storedInstances.get(member.instanceId ?? '');
  const stored = storedMembers.get(before ?? '');
  if (head === null || before === undefined || stored?.generation !== head.generation) return;
  const { clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs } = member;
  const renamed = { ...stored, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs };
  const own = [memberRecord(id, before, null), memberRecord(id, member.id, renamed)];
  // `__consumer_offsets` builds a group's record from the member rows in the batch of its head
  const others = [...storedMembers]
    .filter(([other, { generation }]) => other !== before && generation === head.generation)
    .map(([other, row]) => memberRecord(id, other, row));
  const isWhole = fitOneBatch([...others, ...own]);
  turn.records.push(...(isWhole ? others : []), ...own);
  if (head.leader === before) turn.records.push(headRecord(id, { ...head, leader: member.id }));
  else if (isWhole) turn.records.push(headRecord(id, head));
}

/** Metadata also says what a member had before, which is no reason for a rebalance. */
function readsTheSame({ protocolType, protocol }: Group, before: Member, after: Member): boolean {
  if (protocolType !== CONSUMER) return true;
  const [old, now] = [before, after].map((member) => subscribedTopics(metadataOf(member, protocol))?.toSorted().join());
  return old === now;
}

function joinAgain(group: Group, member: Member, command: JoinCommand, turn: Turn): void {
  const isSame = speakTheSame(member.protocols, command.protocols);
  const isRetry = group.phase === 'CompletingRebalance' && isSame;
  // a leader joins again to bring about a rebalance, such as for new partitions
  if (isRetry || (group.phase === 'Stable' && isSame && group.leader !== member.id)) {
    turn.answer(command.to, joined(group, member.id));
    heard(member, turn);
    return;
  }
  // the client has given up waiting for its first one
  answerJoin(member, notJoined('REBALANCE_IN_PROGRESS', member.id), turn);
  Object.assign(member, joiningBy(command));
  rebalance(group, turn);
}

function speakTheSame(some: readonly Protocol[], others: readonly Protocol[]): boolean {
  return (
    some.length === others.length &&
    some.every(({ name, metadata }, i) => {
      const other = others[i];
      return other?.name === name && Buffer.compare(metadata, other.metadata) === 0;
    })
  );
}
