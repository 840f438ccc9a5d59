import { type Message, rowsOf, UNKNOWN_ID, type WrongRequest, ZERO_ID } from '../wrong-request.ts';

interface FetchTarget {
  readonly topic?: string;
  readonly topicId?: string;
  readonly partition?: number;
  readonly offset?: number;
  readonly currentLeaderEpoch?: number;
  readonly lastFetchedEpoch?: number;
}

function read(wanted: FetchTarget = {}, rest: Message = {}): Message {
  const { topic = 'known', topicId = ZERO_ID, partition = 0, offset = 0, ...epochs } = wanted;
  const partitions = [{ partition, fetchOffset: offset, partitionMaxBytes: 1_000_000, ...epochs }];
  const common = { maxWaitMs: 0, minBytes: 1, maxBytes: 1_000_000, forgottenTopicsData: [] };
  return { ...common, topics: [{ topic, topicId, partitions }], ...rest };
}

const fetchRow = rowsOf('Fetch');

export const fetch: readonly WrongRequest[] = [
  fetchRow(11, 'a valid request', read()),
  fetchRow(4, 'a valid request in the oldest version', read()),
  fetchRow(11, 'an unknown topic', read({ topic: 'unknown' })),
  fetchRow(11, 'a topic without a name', read({ topic: '' })),
  fetchRow(11, 'a forbidden character in the name', read({ topic: 'a/b' })),
  fetchRow(11, 'a partition that the topic does not have', read({ partition: 99 })),
  fetchRow(11, 'a negative partition', read({ partition: -1 })),
  fetchRow(13, 'a valid request by topic id', (at) => read({ topicId: at.topicId })),
  fetchRow(13, 'an unknown topic id', read({ topicId: UNKNOWN_ID })),
  fetchRow(13, 'a topic id of zeros', read(), 'a zero id means no id, so the topic is looked up by its name'),
  fetchRow(17, 'a partition that the topic does not have, by id', (at) => read({ topicId: at.topicId, partition: 99 })),
  fetchRow(11, 'an offset beyond the end', read({ offset: 1_000_000 })),
  fetchRow(11, 'a negative offset', read({ offset: -5 })),
  fetchRow(11, 'an offset that was deleted', read({ topic: 'trimmed' })),
  fetchRow(11, 'a future leader epoch', read({ currentLeaderEpoch: 1000 })),
  fetchRow(
    12,
    'a future last fetched epoch',
    read({ lastFetchedEpoch: 1000 }),
    'our response says where the log diverges from that of the client',
  ),
  fetchRow(11, 'an unknown session', read({}, { sessionId: 12_345, sessionEpoch: 3 })),
  fetchRow(11, 'an epoch without a session', read({}, { sessionId: 0, sessionEpoch: 3 })),
  fetchRow(11, 'closing an unknown session', read({}, { sessionId: 12_345, sessionEpoch: -1 })),
  fetchRow(11, 'a maxBytes of 0', read({}, { maxBytes: 0 })),
  fetchRow(11, 'no partition', read({}, { topics: [] })),
  fetchRow(
    11,
    'an isolation level that does not exist',
    read({}, { isolationLevel: 7 }),
    'the request is at fault, so we do not report a server error',
  ),
  fetchRow(11, 'an unknown replica id', read({}, { replicaId: 77 }), 'there are no followers: all read as consumers'),
];

const offsetsRow = rowsOf('ListOffsets');

function listOffsetsRequest(wanted: Message = {}, rest: Message = {}): Message {
  const { name = 'known', ...partition } = wanted;
  return {
    replicaId: -1,
    topics: [{ name, partitions: [{ partitionIndex: 0, timestamp: -1, ...partition }] }],
    ...rest,
  };
}

export const listOffsets: readonly WrongRequest[] = [
  offsetsRow(5, 'a valid request', listOffsetsRequest()),
  offsetsRow(1, 'a valid request in the oldest version', listOffsetsRequest()),
  offsetsRow(5, 'an unknown topic', listOffsetsRequest({ name: 'unknown' })),
  offsetsRow(5, 'a topic without a name', listOffsetsRequest({ name: '' })),
  offsetsRow(5, 'a partition that the topic does not have', listOffsetsRequest({ partitionIndex: 99 })),
  offsetsRow(5, 'a negative partition', listOffsetsRequest({ partitionIndex: -1 })),
  offsetsRow(5, 'a future leader epoch', listOffsetsRequest({ currentLeaderEpoch: 1000 })),
  offsetsRow(
    5,
    'the max timestamp query, in a version that does not support it',
    listOffsetsRequest({ timestamp: -3 }),
  ),
  offsetsRow(7, 'the max timestamp query', listOffsetsRequest({ timestamp: -3 })),
  offsetsRow(7, 'the earliest local offset, in a version that does not have it', listOffsetsRequest({ timestamp: -4 })),
  offsetsRow(8, 'the earliest local offset', listOffsetsRequest({ timestamp: -4 })),
  offsetsRow(9, 'the latest tiered offset', listOffsetsRequest({ timestamp: -5 })),
  offsetsRow(10, 'the next unassigned special timestamp', listOffsetsRequest({ timestamp: -6 })),
  offsetsRow(10, 'an undefined negative timestamp', listOffsetsRequest({ timestamp: -100 })),
  offsetsRow(5, 'a time after all records', listOffsetsRequest({ timestamp: 9_000_000_000_000 })),
  offsetsRow(5, 'the largest safe timestamp', listOffsetsRequest({ timestamp: Number.MAX_SAFE_INTEGER })),
  offsetsRow(
    5,
    'an isolation level that does not exist',
    listOffsetsRequest({}, { isolationLevel: 7 }),
    'the request is at fault, so we do not report a server error',
  ),
  offsetsRow(5, 'an unknown replica id', listOffsetsRequest({}, { replicaId: 77 })),
  offsetsRow(
    5,
    'a partition twice',
    {
      replicaId: -1,
      topics: [{ name: 'known', partitions: [0, 0].map((partitionIndex) => ({ partitionIndex, timestamp: -1 })) }],
    },
    'we answer each occurrence',
  ),
];

const epochRow = rowsOf('OffsetForLeaderEpoch');

function epochEndRequest(wanted: Message = {}): Message {
  const { topic = 'known', ...partition } = wanted;
  return { topics: [{ topic, partitions: [{ partition: 0, leaderEpoch: 0, ...partition }] }] };
}

export const offsetForLeaderEpoch: readonly WrongRequest[] = [
  epochRow(4, 'a valid request', epochEndRequest()),
  epochRow(2, 'an unknown topic', epochEndRequest({ topic: 'unknown' })),
  epochRow(4, 'a partition that the topic does not have', epochEndRequest({ partition: 99 })),
  epochRow(4, 'a future current epoch', epochEndRequest({ currentLeaderEpoch: 1000 })),
  epochRow(4, 'a future epoch', epochEndRequest({ leaderEpoch: 1000 })),
  epochRow(4, 'a negative epoch', epochEndRequest({ leaderEpoch: -5 })),
];
