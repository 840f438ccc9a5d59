import { type Member, type Message, rowsOf, type WrongRequest } from '../wrong-request.ts';

const SESSION = { sessionTimeoutMs: 30_000, rebalanceTimeoutMs: 30_000 };
const protocols = (...names: string[]): Message[] => names.map((name) => ({ name, metadata: Buffer.alloc(0) }));

const joinRow = rowsOf('JoinGroup');

function join(groupId: string, rest: Message = {}): Message {
  return { groupId, ...SESSION, memberId: '', protocolType: 'consumer', protocols: protocols('range'), ...rest };
}

export const joinGroup: readonly WrongRequest[] = [
  joinRow(9, 'a new member, which must first get its member id', join('join-new')),
  joinRow(3, 'a new member, in a version without MEMBER_ID_REQUIRED', join('join-old')),
  joinRow(0, 'the oldest version', join('join-oldest')),
  joinRow(9, 'no group', join('')),
  joinRow(9, 'a timeout shorter than group.min.session.timeout.ms', join('join-short', { sessionTimeoutMs: 100 })),
  joinRow(9, 'a timeout longer than group.max.session.timeout.ms', join('join-long', { sessionTimeoutMs: 2_000_000 })),
  joinRow(9, 'a timeout of 0', join('join-zero', { sessionTimeoutMs: 0 })),
  joinRow(9, 'a member that a new group does not know', join('join-unknown', { memberId: 'nobody' })),
  joinRow(9, 'a member that the group does not know', join('stable', { memberId: 'nobody' })),
  joinRow(9, 'a protocol type that differs from that of the group', join('stable', { protocolType: 'connect' })),
  joinRow(9, 'no protocol that all members know', join('stable', { protocols: protocols('unheard-of') })),
  joinRow(9, 'no protocols, in a group with members', join('stable', { protocols: [] })),
  joinRow(9, 'no protocols, in a new group', join('join-none', { protocols: [] })),
  joinRow(
    3,
    'no protocols, in a new group, in a version without MEMBER_ID_REQUIRED',
    join('join-none-old', { protocols: [] }),
  ),
  joinRow(9, 'no protocol type, in a new group', join('join-no-type', { protocolType: '' })),
  joinRow(
    3,
    'no protocol type, in a version without MEMBER_ID_REQUIRED',
    join('join-no-type-old', { protocolType: '' }),
  ),
  joinRow(9, 'an instance id that belongs to another member', (at) =>
    join('static', { groupInstanceId: 'one', memberId: `${at.fixed.memberId}-not` }),
  ),
  joinRow(9, 'an unknown instance id', join('static', { groupInstanceId: 'two', memberId: 'nobody' })),
  joinRow(9, 'an empty instance id', join('join-empty-instance', { groupInstanceId: '' })),
  joinRow(9, 'a forbidden instance id', join('join-bad-instance', { groupInstanceId: 'a/b' })),
];

const syncRow = rowsOf('SyncGroup');

function sync(groupId: string, { memberId, generationId }: Member, rest: Message = {}): Message {
  return { groupId, memberId, generationId, protocolType: 'consumer', protocolName: 'range', assignments: [], ...rest };
}
const UNKNOWN_MEMBER: Member = { memberId: 'nobody', generationId: 1 };

export const syncGroup: readonly WrongRequest[] = [
  syncRow(5, 'a valid request', (at) => sync('stable', at.stable)),
  syncRow(5, 'no group', sync('', UNKNOWN_MEMBER)),
  syncRow(5, 'an unknown group', sync('unknown', UNKNOWN_MEMBER)),
  syncRow(5, 'an unknown member', sync('stable', UNKNOWN_MEMBER)),
  syncRow(5, 'a stale generation', (at) => sync('stable', { ...at.stable, generationId: 0 })),
  syncRow(5, 'a future generation', (at) => sync('stable', { ...at.stable, generationId: 99 })),
  syncRow(5, 'another protocol than the group has', (at) => sync('stable', at.stable, { protocolName: 'other' })),
  syncRow(5, 'a protocol type that differs from that of the group', (at) =>
    sync('stable', at.stable, { protocolType: 'other' }),
  ),
  syncRow(5, 'no protocol', (at) => sync('stable', at.stable, { protocolName: null })),
  syncRow(5, 'no protocol type', (at) => sync('stable', at.stable, { protocolType: null })),
  syncRow(5, 'during a rebalance', (at) => sync('rebalancing', at.rebalancing)),
  syncRow(5, 'an instance id that belongs to another member', (at) =>
    sync('static', { ...at.fixed, memberId: 'nobody' }, { groupInstanceId: 'one' }),
  ),
  syncRow(5, 'an unknown instance id', (at) => sync('static', at.fixed, { groupInstanceId: 'two' })),
];

const heartbeatRow = rowsOf('Heartbeat');

function heartbeatRequest(groupId: string, { memberId, generationId }: Member, rest: Message = {}): Message {
  return { groupId, memberId, generationId, ...rest };
}

export const heartbeat: readonly WrongRequest[] = [
  heartbeatRow(4, 'a valid request', (at) => heartbeatRequest('stable', at.stable)),
  heartbeatRow(4, 'no group', heartbeatRequest('', UNKNOWN_MEMBER)),
  heartbeatRow(4, 'an unknown group', heartbeatRequest('unknown', UNKNOWN_MEMBER)),
  heartbeatRow(4, 'an unknown member', heartbeatRequest('stable', UNKNOWN_MEMBER)),
  heartbeatRow(4, 'a stale generation', (at) => heartbeatRequest('stable', { ...at.stable, generationId: 0 })),
  heartbeatRow(4, 'a future generation', (at) => heartbeatRequest('stable', { ...at.stable, generationId: 99 })),
  heartbeatRow(4, 'during a rebalance', (at) => heartbeatRequest('rebalancing', at.rebalancing)),
  heartbeatRow(4, 'an instance id that belongs to another member', (at) =>
    heartbeatRequest('static', { ...at.fixed, memberId: 'nobody' }, { groupInstanceId: 'one' }),
  ),
  heartbeatRow(4, 'an unknown instance id', (at) => heartbeatRequest('static', at.fixed, { groupInstanceId: 'two' })),
  heartbeatRow(4, 'a group without members', heartbeatRequest('committed', UNKNOWN_MEMBER)),
];

const leaveRow = rowsOf('LeaveGroup');
const leave = (groupId: string, ...members: Message[]): Message => ({ groupId, members });

export const leaveGroup: readonly WrongRequest[] = [
  leaveRow(5, 'no group', leave('', { memberId: 'nobody' })),
  leaveRow(2, 'no group, in a version without a member list', { groupId: '', memberId: 'nobody' }),
  leaveRow(5, 'an unknown group', leave('unknown', { memberId: 'nobody' })),
  leaveRow(2, 'an unknown group, in a version without a member list', { groupId: 'unknown', memberId: 'nobody' }),
  leaveRow(5, 'an unknown member', leave('stable', { memberId: 'nobody' })),
  leaveRow(2, 'an unknown member, in a version without a member list', { groupId: 'stable', memberId: 'nobody' }),
  leaveRow(5, 'no member', leave('stable')),
  leaveRow(5, 'an unknown instance id', leave('static', { memberId: '', groupInstanceId: 'two' })),
  leaveRow(
    5,
    'an instance id that belongs to another member',
    leave('static', { memberId: 'nobody', groupInstanceId: 'one' }),
  ),
  leaveRow(5, 'neither member nor instance', leave('stable', { memberId: '' })),
];

const listRow = rowsOf('ListGroups');

export const listGroups: readonly WrongRequest[] = [
  listRow(0, 'a valid request in the oldest version', {}),
  listRow(4, 'a state that does not exist', { statesFilter: ['Sleeping'] }),
  listRow(5, 'a type that does not exist', { typesFilter: ['unheard-of'] }),
];

const describeRow = rowsOf('DescribeGroups');
const groups = (...names: string[]): Message => ({ groups: names, includeAuthorizedOperations: false });

export const describeGroups: readonly WrongRequest[] = [
  describeRow(5, 'a valid request', groups('stable')),
  describeRow(5, 'no group', groups('')),
  describeRow(5, 'an unknown group', groups('unknown')),
  describeRow(6, 'an unknown group, in a version where that is an error', groups('unknown')),
  describeRow(6, 'a group twice', groups('stable', 'stable')),
];

const deleteRow = rowsOf('DeleteGroups');

export const deleteGroups: readonly WrongRequest[] = [
  deleteRow(2, 'no name', { groupsNames: [''] }),
  deleteRow(2, 'an unknown group', { groupsNames: ['unknown'] }),
  deleteRow(2, 'a group with members', { groupsNames: ['stable'] }),
  deleteRow(2, 'no groups', { groupsNames: [] }),
  deleteRow(0, 'a valid request', { groupsNames: ['deleted'] }),
  deleteRow(0, 'a group that was deleted', { groupsNames: ['deleted'] }),
];
