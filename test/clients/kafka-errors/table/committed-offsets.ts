import { type Member, type Message, rowsOf, type WrongRequest } from '../wrong-request.ts';

const NO_MEMBER: Member = { memberId: '', generationId: -1 };

const commitRow = rowsOf('OffsetCommit');

function commit(groupId: string, member: Member = NO_MEMBER, offset: Message = {}, rest: Message = {}): Message {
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
  commitRow(8, 'a valid request', (at) => commit('stable', at.stable)),
  commitRow(8, 'a valid request without members', commit('committed')),
  commitRow(2, 'a valid request in the oldest version of Apache Kafka 4', commit('committed-oldest')),
  commitRow(8, 'no group', commit('')),
  commitRow(2, 'no group, an older version', commit('')),
  commitRow(8, 'an unknown group with a generation', commit('unknown', { memberId: 'nobody', generationId: 1 })),
  commitRow(8, 'an unknown member', commit('stable', { memberId: 'nobody', generationId: 1 })),
  commitRow(8, 'without a member, while the group has members', commit('stable')),
  commitRow(8, 'a stale generation', (at) => commit('stable', { ...at.stable, generationId: 0 })),
  commitRow(8, 'a future generation', (at) => commit('stable', { ...at.stable, generationId: 99 })),
  commitRow(8, 'a member without a generation', (at) => commit('stable', { ...at.stable, generationId: -1 })),
  commitRow(8, 'during a rebalance', (at) => commit('rebalancing', at.rebalancing)),
  commitRow(8, 'an instance id that belongs to another member', (at) =>
    commit('static', { ...at.fixed, memberId: 'nobody' }, {}, { groupInstanceId: 'one' }),
  ),
  commitRow(8, 'an unknown instance id', (at) => commit('static', at.fixed, {}, { groupInstanceId: 'two' })),
  commitRow(8, 'an unknown topic', commit('committed', NO_MEMBER, { name: 'unknown' })),
  commitRow(8, 'a topic without a name', commit('committed', NO_MEMBER, { name: '' })),
  commitRow(8, 'a partition that the topic does not have', commit('committed', NO_MEMBER, { partitionIndex: 99 })),
  commitRow(8, 'a negative partition', commit('committed', NO_MEMBER, { partitionIndex: -1 })),
  commitRow(8, 'a negative offset', commit('committed', NO_MEMBER, { committedOffset: -1 })),
  commitRow(8, 'an offset beyond the end', commit('committed', NO_MEMBER, { committedOffset: 1_000_000 })),
  commitRow(
    8,
    'metadata larger than offset.metadata.max.bytes',
    commit('committed', NO_MEMBER, { committedMetadata: 'm'.repeat(5000) }),
  ),
  commitRow(8, 'no metadata', commit('committed', NO_MEMBER, { committedMetadata: null })),
  commitRow(8, 'no topics', commit('committed', NO_MEMBER, {}, { topics: [] })),
];

const fetchRow = rowsOf('OffsetFetch');
const topicPartitions = (name: string, ...partitionIndexes: number[]): Message[] => [{ name, partitionIndexes }];

export const offsetFetch: readonly WrongRequest[] = [
  fetchRow(7, 'a valid request', { groupId: 'committed', topics: topicPartitions('known', 0) }),
  fetchRow(1, 'a valid request in the oldest version of Apache Kafka 4', {
    groupId: 'committed',
    topics: topicPartitions('known', 0),
  }),
  fetchRow(7, 'no group', { groupId: '', topics: topicPartitions('known', 0) }),
  fetchRow(1, 'no group, in a version without a top-level error', { groupId: '', topics: topicPartitions('known', 0) }),
  fetchRow(8, 'no group, in a list', { groups: [{ groupId: '', topics: topicPartitions('known', 0) }] }),
  fetchRow(7, 'an unknown group', { groupId: 'unknown', topics: topicPartitions('known', 0) }),
  fetchRow(8, 'an unknown group, in a list', { groups: [{ groupId: 'unknown', topics: topicPartitions('known', 0) }] }),
  fetchRow(7, 'an unknown topic', { groupId: 'committed', topics: topicPartitions('unknown', 0) }),
  fetchRow(7, 'a partition that the topic does not have', {
    groupId: 'committed',
    topics: topicPartitions('known', 99),
  }),
  fetchRow(7, 'a negative partition', { groupId: 'committed', topics: topicPartitions('known', -1) }),
  fetchRow(7, 'all topics', { groupId: 'committed', topics: null }),
  fetchRow(7, 'all topics of an unknown group', { groupId: 'unknown', topics: null }),
  fetchRow(8, 'no groups', { groups: [] }),
  fetchRow(8, 'a group twice', {
    groups: [0, 0].map(() => ({ groupId: 'committed', topics: topicPartitions('known', 0) })),
  }),
];

const deleteRow = rowsOf('OffsetDelete');

function deleteRequest(groupId: string, name = 'known', partitionIndex = 0): Message {
  return { groupId, topics: [{ name, partitions: [{ partitionIndex }] }] };
}

export const offsetDelete: readonly WrongRequest[] = [
  deleteRow(0, 'no group', deleteRequest('')),
  deleteRow(0, 'an unknown group', deleteRequest('unknown')),
  deleteRow(0, 'an unknown topic', deleteRequest('committed', 'unknown')),
  deleteRow(0, 'a partition that the topic does not have', deleteRequest('committed', 'known', 99)),
  deleteRow(0, 'a partition without an offset', deleteRequest('committed', 'known', 1)),
  deleteRow(0, 'a topic that members subscribe to', deleteRequest('stable')),
  deleteRow(0, 'a topic that no member subscribes to', deleteRequest('stable', 'compacted')),
  deleteRow(0, 'a group whose members are not consumers', deleteRequest('workers')),
  deleteRow(0, 'no topics', { groupId: 'committed', topics: [] }),
  deleteRow(0, 'a valid request', deleteRequest('committed')),
];
