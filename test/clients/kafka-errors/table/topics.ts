import { LONG_NAME, type Message, rowsOf, UNKNOWN_ID, type WrongRequest, ZERO_ID } from '../wrong-request.ts';

const createRow = rowsOf('CreateTopics');

function create(name: string, rest: Message = {}, request: Message = {}): Message {
  const topic = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [], ...rest };
  return { topics: [topic], timeoutMs: 10_000, validateOnly: false, ...request };
}
const config = (name: string, value: string | null): Message => ({ configs: [{ name, value }] });
const assigned = (...brokers: number[][]): Message => ({
  numPartitions: -1,
  replicationFactor: -1,
  assignments: brokers.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds })),
});

export const createTopics: readonly WrongRequest[] = [
  createRow(7, 'a valid request', create('create-1')),
  createRow(2, 'a valid request in the oldest version', create('create-2')),
  createRow(7, 'a topic that exists', create('known')),
  createRow(7, 'a topic that exists, with validateOnly', create('known', {}, { validateOnly: true })),
  createRow(7, 'no name', create('')),
  createRow(7, 'a forbidden character in the name', create('a/b')),
  createRow(7, 'a space in the name', create('a b')),
  createRow(7, 'a letter beyond ASCII in the name', create('grün')),
  createRow(7, 'the name "."', create('.')),
  createRow(7, 'the name ".."', create('..')),
  createRow(7, 'a name that is too long', create(LONG_NAME)),
  createRow(7, 'the longest name', create(LONG_NAME.slice(1))),
  createRow(7, 'a name that differs from an existing one only by "_" in place of "."', create('dotted_name')),
  createRow(7, 'an internal topic', (at) => create(at.internalTopic)),
  createRow(7, 'a name that begins with two underscores', create('__debezium-heartbeat')),
  createRow(7, 'a topic twice', {
    ...create('create-twice'),
    topics: [0, 0].map(() => (create('create-twice').topics as Message[])[0]),
  }),
  createRow(7, 'no topics', create('', {}, { topics: [] })),
  createRow(7, 'no partitions', create('create-p0', { numPartitions: 0 })),
  createRow(7, 'the default number of partitions', create('create-p1', { numPartitions: -1 })),
  createRow(7, 'a negative number of partitions', create('create-p2', { numPartitions: -2 })),
  createRow(7, 'no replicas', create('create-r0', { replicationFactor: 0 })),
  createRow(7, 'the default replication factor', create('create-r1', { replicationFactor: -1 })),
  createRow(7, 'a negative number of replicas', create('create-r2', { replicationFactor: -2 })),
  createRow(7, 'more replicas than brokers', create('create-r3', { replicationFactor: 3 })),
  createRow(7, 'an assignment to this broker', create('create-a1', assigned([1]))),
  createRow(7, 'an assignment to an unknown broker', create('create-a2', assigned([77]))),
  createRow(7, 'an assignment to one broker twice', create('create-a3', assigned([1, 1]))),
  createRow(7, 'an assignment to no broker', create('create-a4', assigned([]))),
  createRow(
    7,
    'an assignment together with a number of partitions',
    create('create-a5', { ...assigned([1]), numPartitions: 1 }),
  ),
  createRow(
    7,
    'an assignment together with a number of replicas',
    create('create-a6', { ...assigned([1]), replicationFactor: 1 }),
  ),
  createRow(
    7,
    'an assignment that leaves out a partition',
    create('create-a7', { ...assigned([1]), assignments: [{ partitionIndex: 1, brokerIds: [1] }] }),
  ),
  createRow(
    7,
    'an assignment of a partition twice',
    create('create-a8', {
      ...assigned([1]),
      assignments: [0, 0].map((partitionIndex) => ({ partitionIndex, brokerIds: [1] })),
    }),
  ),
  createRow(7, 'an unknown config', create('create-c1', config('unheard.of', '1'))),
  createRow(7, 'a non-numeric config value', create('create-c2', config('retention.ms', 'long'))),
  createRow(7, 'a config that is out of range', create('create-c3', config('retention.ms', '-2'))),
  createRow(7, 'a config with an unknown choice', create('create-c4', config('cleanup.policy', 'shred'))),
  createRow(
    7,
    'a config without a value',
    create('create-c5', config('retention.ms', null)),
    'we treat a null value as the default',
  ),
  createRow(7, 'an empty config', create('create-c6', config('retention.ms', ''))),
  createRow(7, 'a config without a name', create('create-c7', config('', '1'))),
  createRow(
    7,
    'an unknown config, with validateOnly',
    create('create-c8', config('unheard.of', '1'), { validateOnly: true }),
  ),
  createRow(7, 'a min.insync.replicas of 0', create('create-c9', config('min.insync.replicas', '0'))),
];

const deleteRow = rowsOf('DeleteTopics');

export const deleteTopics: readonly WrongRequest[] = [
  deleteRow(5, 'an unknown topic', { topicNames: ['unknown'], timeoutMs: 10_000 }),
  deleteRow(5, 'no name', { topicNames: [''], timeoutMs: 10_000 }),
  deleteRow(5, 'a forbidden character in the name', { topicNames: ['a/b'], timeoutMs: 10_000 }),
  deleteRow(5, 'a topic twice', { topicNames: ['create-1', 'create-1'], timeoutMs: 10_000 }),
  deleteRow(5, 'no topics', { topicNames: [], timeoutMs: 10_000 }),
  deleteRow(6, 'an unknown topic id', { topics: [{ name: null, topicId: UNKNOWN_ID }], timeoutMs: 10_000 }),
  deleteRow(6, 'neither name nor id', { topics: [{ name: null, topicId: ZERO_ID }], timeoutMs: 10_000 }),
  deleteRow(6, 'name and id', (at) => ({ topics: [{ name: 'known', topicId: at.topicId }], timeoutMs: 10_000 })),
  deleteRow(1, 'a valid request in the oldest version', { topicNames: ['create-2'], timeoutMs: 10_000 }),
  deleteRow(
    6,
    'an internal topic',
    (at) => ({
      topics: [{ name: at.internalTopic, topicId: ZERO_ID }],
      timeoutMs: 10_000,
    }),
    'the broker needs its internal topics',
  ),
];

const partitionsRow = rowsOf('CreatePartitions');

function grow(
  name: string,
  count: number,
  assignments: readonly number[][] | null = null,
  rest: Message = {},
): Message {
  const topic = { name, count, assignments: assignments?.map((brokerIds) => ({ brokerIds })) ?? null };
  return { topics: [topic], timeoutMs: 10_000, validateOnly: false, ...rest };
}

export const createPartitions: readonly WrongRequest[] = [
  partitionsRow(3, 'an unknown topic', grow('unknown', 3)),
  partitionsRow(3, 'no name', grow('', 3)),
  partitionsRow(3, 'the current partition count', grow('known', 2)),
  partitionsRow(3, 'fewer than the current partitions', grow('known', 1)),
  partitionsRow(3, 'none', grow('known', 0)),
  partitionsRow(3, 'a negative number', grow('known', -1)),
  partitionsRow(3, 'a topic twice', {
    ...grow('known', 3),
    topics: [3, 4].map((count) => ({ name: 'known', count, assignments: null })),
  }),
  partitionsRow(3, 'more assignments than new partitions', grow('grown', 2, [[1], [1]])),
  partitionsRow(3, 'fewer assignments than new partitions', grow('grown', 4, [[1]])),
  partitionsRow(3, 'an assignment to an unknown broker', grow('grown', 2, [[77]])),
  partitionsRow(3, 'an assignment to no broker', grow('grown', 2, [[]])),
  partitionsRow(3, 'no assignments', grow('grown', 2, [])),
  partitionsRow(3, 'an assignment to more brokers than the others have', grow('grown', 2, [[1, 2]])),
  partitionsRow(3, 'an assignment to one broker twice', grow('grown', 2, [[1, 1]])),
  partitionsRow(3, 'with validateOnly', grow('grown', 5, null, { validateOnly: true })),
  partitionsRow(
    3,
    'an internal topic',
    (at) => grow(at.internalTopic, 100),
    'internal topics stay as they are: the hash of an id picks the partition',
  ),
  partitionsRow(0, 'a valid request in the oldest version', grow('grown', 3)),
];

const recordsRow = rowsOf('DeleteRecords');

function trim(offset: number, name = 'known', partitionIndex = 0): Message {
  return { topics: [{ name, partitions: [{ partitionIndex, offset }] }], timeoutMs: 10_000 };
}

export const deleteRecords: readonly WrongRequest[] = [
  recordsRow(2, 'an unknown topic', trim(0, 'unknown')),
  recordsRow(2, 'no name', trim(0, '')),
  recordsRow(2, 'a partition that the topic does not have', trim(0, 'known', 99)),
  recordsRow(2, 'a negative partition', trim(0, 'known', -1)),
  recordsRow(2, 'an offset beyond the end', trim(1_000_000)),
  recordsRow(2, 'a negative offset', trim(-2)),
  recordsRow(2, 'a compacted topic', trim(0, 'compacted')),
  recordsRow(2, 'an internal topic', (at) => trim(0, at.internalTopic)),
  recordsRow(0, 'a valid request in the oldest version', trim(0)),
  recordsRow(2, 'an offset that was deleted', trim(0, 'trimmed')),
];
