import { type Member, type Message, rowsOf, type WrongRequest } from '../wrong-request.ts';

const NOBODY: Member = { memberId: '', generationId: -1 };

const commitRow = rowsOf('OffsetCommit');

function commit(groupId: string, member: Member = NOBODY, offset: Message = {}, rest: Message = {}): Message {
  const { name = 'known', ...partition } = offset;
  return {
    groupId,
    memberId: member.memberId,
    generationIdOrMemberEpoch: member.generationId,
    topics: [{ name, partitions: [{ partitionIndex: 0, committedOffset: 1, committedMetadata: '', ...partition }] }],
    ...rest,
  };
}

export const offsetCommit: readonly WrongRequest[] = [
  commitRow(8, 'nothing wrong', (at) => commit('stable', at.stable)),
  commitRow(8, 'nothing wrong, without members', commit('committed')),
  commitRow(2, 'nothing wrong, the oldest version of Apache Kafka 4', commit('committed-oldest')),
  commitRow(8, 'no group', commit('')),
  commitRow(2, 'no group, an older version', commit('')),
  commitRow(8, 'an unknown group with a generation', commit('unknown', { memberId: 'nobody', generationId: 1 })),
  commitRow(8, 'an unknown member', commit('stable', { memberId: 'nobody', generationId: 1 })),
  commitRow(8, 'without a member, while the group has members', commit('stable')),
  commitRow(8, 'a generation that is over', (at) => commit('stable', { ...at.stable, generationId: 0 })),
  commitRow(8, 'a generation that is to come', (at) => commit('stable', { ...at.stable, generationId: 99 })),
  commitRow(8, 'a member without a generation', (at) => commit('stable', { ...at.stable, generationId: -1 })),
  commitRow(8, 'while others join', (at) => commit('rebalancing', at.rebalancing)),
  commitRow(8, 'an instance that another member is', (at) =>
    commit('static', { ...at.fixed, memberId: 'nobody' }, {}, { groupInstanceId: 'one' }),
  ),
  commitRow(8, 'an instance that the group does not know', (at) =>
    commit('static', at.fixed, {}, { groupInstanceId: 'two' }),
  ),
  commitRow(8, 'an unknown topic', commit('committed', NOBODY, { name: 'unknown' })),
  commitRow(8, 'a topic without a name', commit('committed', NOBODY, { name: '' })),
  commitRow(8, 'a partition that the topic does not have', commit('committed', NOBODY, { partitionIndex: 99 })),
  commitRow(8, 'a negative partition', commit('committed', NOBODY, { partitionIndex: -1 })),
  commitRow(8, 'a negative offset', commit('committed', NOBODY, { committedOffset: -1 })),
  commitRow(8, 'an offset beyond the end', commit('committed', NOBODY, { committedOffset: 1_000_000 })),
  commitRow(
    8,
    'metadata larger than offset.metadata.max.bytes',
    commit('committed', NOBODY, { committedMetadata: 'm'.repeat(5000) }),
  ),
  commitRow(8, 'no metadata', commit('committed', NOBODY, { committedMetadata: null })),
  commitRow(8, 'no topics', commit('committed', NOBODY, {}, { topics: [] })),
];

const fetchRow = rowsOf('OffsetFetch');
const wanted = (name: string, ...partitionIndexes: number[]): Message[] => [{ name, partitionIndexes }];

export const offsetFetch: readonly WrongRequest[] = [
  fetchRow(7, 'nothing wrong', { groupId: 'committed', topics: wanted('known', 0) }),
  fetchRow(1, 'nothing wrong, the oldest version of Apache Kafka 4', {
    groupId: 'committed',
    topics: wanted('known', 0),
  }),
  fetchRow(7, 'no group', { groupId: '', topics: wanted('known', 0) }),
  fetchRow(1, 'no group, before errors were told for all', { groupId: '', topics: wanted('known', 0) }),
  fetchRow(8, 'no group, in a list', { groups: [{ groupId: '', topics: wanted('known', 0) }] }),
  fetchRow(7, 'an unknown group', { groupId: 'unknown', topics: wanted('known', 0) }),
  fetchRow(8, 'an unknown group, in a list', { groups: [{ groupId: 'unknown', topics: wanted('known', 0) }] }),
  fetchRow(7, 'an unknown topic', { groupId: 'committed', topics: wanted('unknown', 0) }),
  fetchRow(7, 'a partition that the topic does not have', { groupId: 'committed', topics: wanted('known', 99) }),
  fetchRow(7, 'a negative partition', { groupId: 'committed', topics: wanted('known', -1) }),
  fetchRow(7, 'all topics', { groupId: 'committed', topics: null }),
  fetchRow(7, 'all topics of an unknown group', { groupId: 'unknown', topics: null }),
  fetchRow(8, 'no groups', { groups: [] }),
  fetchRow(8, 'a group twice', { groups: [0, 0].map(() => ({ groupId: 'committed', topics: wanted('known', 0) })) }),
];

const deleteRow = rowsOf('OffsetDelete');

function forget(groupId: string, name = 'known', partitionIndex = 0): Message {
  return { groupId, topics: [{ name, partitions: [{ partitionIndex }] }] };
}

export const offsetDelete: readonly WrongRequest[] = [
  deleteRow(0, 'no group', forget('')),
  deleteRow(0, 'an unknown group', forget('unknown')),
  deleteRow(0, 'an unknown topic', forget('committed', 'unknown')),
  deleteRow(0, 'a partition that the topic does not have', forget('committed', 'known', 99)),
  deleteRow(0, 'a partition without an offset', forget('committed', 'known', 1)),
  deleteRow(0, 'a topic that members subscribe to', forget('stable')),
  deleteRow(0, 'a topic that no member subscribes to', forget('stable', 'compacted')),
  deleteRow(0, 'a group whose members are no consumers', forget('workers')),
  deleteRow(0, 'no topics', { groupId: 'committed', topics: [] }),
  deleteRow(0, 'nothing wrong', forget('committed')),
];
