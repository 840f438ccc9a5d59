import { LONG_NAME, type Message, rowsOf, UNKNOWN_ID, type WrongRequest, ZERO_ID } from '../wrong-request.ts';

const metadataRow = rowsOf('Metadata');

function metadataRequest(topics: readonly Message[], rest: Message = {}): Message {
  return { topics: topics.map((topic) => ({ topicId: ZERO_ID, ...topic })), allowAutoTopicCreation: false, ...rest };
}

export const metadata: readonly WrongRequest[] = [
  metadataRow(9, 'a valid request', metadataRequest([{ name: 'known' }])),
  metadataRow(0, 'a valid request in the oldest version', metadataRequest([{ name: 'known' }])),
  metadataRow(9, 'an unknown topic that is not to be created', metadataRequest([{ name: 'unknown' }])),
  metadataRow(
    9,
    'an unknown topic that is to be created',
    metadataRequest([{ name: 'by-metadata' }], { allowAutoTopicCreation: true }),
    'we create the topic before responding',
  ),
  metadataRow(
    9,
    'a forbidden name that is to be created',
    metadataRequest([{ name: 'a/b' }], { allowAutoTopicCreation: true }),
  ),
  metadataRow(9, 'a topic without a name', metadataRequest([{ name: '' }])),
  metadataRow(
    9,
    'a topic without a name that is to be created',
    metadataRequest([{ name: '' }], { allowAutoTopicCreation: true }),
  ),
  metadataRow(9, 'a forbidden character in the name', metadataRequest([{ name: 'a/b' }])),
  metadataRow(9, 'the name ".."', metadataRequest([{ name: '..' }])),
  metadataRow(9, 'a name that is too long', metadataRequest([{ name: LONG_NAME }])),
  metadataRow(9, 'a topic twice', metadataRequest([{ name: 'known' }, { name: 'known' }])),
  metadataRow(12, 'a valid request by topic id', (at) => metadataRequest([{ name: null, topicId: at.topicId }])),
  metadataRow(12, 'an unknown topic id', metadataRequest([{ name: null, topicId: UNKNOWN_ID }])),
  metadataRow(
    12,
    'neither name nor id',
    metadataRequest([{ name: null }]),
    'the request is at fault, so we do not report a server error',
  ),
  metadataRow(12, 'a name together with an unknown id', metadataRequest([{ name: 'known', topicId: UNKNOWN_ID }])),
  metadataRow(10, 'an id before version 12', (at) => metadataRequest([{ name: null, topicId: at.topicId }])),
  metadataRow(
    12,
    'ids and names',
    (at) => metadataRequest([{ name: null, topicId: at.topicId }, { name: 'compacted' }]),
    'Apache Kafka leaves out those with names',
  ),
];

const clusterRow = rowsOf('DescribeCluster');

export const describeCluster: readonly WrongRequest[] = [
  clusterRow(0, 'a valid request', { includeClusterAuthorizedOperations: true }),
  clusterRow(1, 'the controllers, asked of a broker', { includeClusterAuthorizedOperations: false, endpointType: 2 }),
  clusterRow(1, 'an invalid endpoint type', {
    includeClusterAuthorizedOperations: false,
    endpointType: 9,
  }),
];

const versionsRow = rowsOf('ApiVersions');

export const apiVersions: readonly WrongRequest[] = [
  versionsRow(3, 'a valid request', { clientSoftwareName: 'test', clientSoftwareVersion: '1' }),
  versionsRow(3, 'no name', { clientSoftwareName: '', clientSoftwareVersion: '1' }),
  versionsRow(3, 'a name with a space at its end', { clientSoftwareName: 'test ', clientSoftwareVersion: '1' }),
  versionsRow(3, 'an invalid software version', { clientSoftwareName: 'test', clientSoftwareVersion: '1 beta!' }),
];

const coordinatorRow = rowsOf('FindCoordinator');

export const findCoordinator: readonly WrongRequest[] = [
  coordinatorRow(0, 'a valid request in the oldest version', { key: 'stable' }),
  coordinatorRow(3, 'no name', { key: '', keyType: 0 }),
  coordinatorRow(4, 'no name, in a list', { keyType: 0, coordinatorKeys: [''] }),
  coordinatorRow(4, 'no names', { keyType: 0, coordinatorKeys: [] }),
  coordinatorRow(4, 'a name twice', { keyType: 0, coordinatorKeys: ['stable', 'stable'] }),
  coordinatorRow(3, 'an invalid type', { key: 'stable', keyType: 9 }),
  coordinatorRow(4, 'an invalid type, in a list', { keyType: 9, coordinatorKeys: ['stable'] }),
  coordinatorRow(4, 'a negative key type', { keyType: -1, coordinatorKeys: ['stable'] }),
  coordinatorRow(5, 'a share group, in a version that has none', { keyType: 2, coordinatorKeys: ['group:topic:0'] }),
  coordinatorRow(3, 'a transactional id', { key: 'tx', keyType: 1 }),
  coordinatorRow(3, 'an empty transactional id', { key: '', keyType: 1 }),
];

const producerRow = rowsOf('InitProducerId');

function producer(transactionalId: string | null, rest: Message = {}): Message {
  return { transactionalId, transactionTimeoutMs: 60_000, ...rest };
}

export const initProducerId: readonly WrongRequest[] = [
  producerRow(4, 'a valid request', producer(null)),
  producerRow(4, 'an empty transactional id', producer('')),
  producerRow(4, 'a transactional id', producer('tx')),
  producerRow(4, 'a timeout of 0', producer('tx', { transactionTimeoutMs: 0 })),
  producerRow(
    4,
    'a timeout longer than transaction.max.timeout.ms',
    producer('tx', { transactionTimeoutMs: 2_000_000_000 }),
  ),
  producerRow(4, 'a timeout of 0 without transactions', producer(null, { transactionTimeoutMs: 0 })),
  producerRow(4, 'an epoch without a producer id', producer(null, { producerEpoch: 3 })),
  producerRow(4, 'a producer id without an epoch', producer(null, { producerId: 5 })),
  producerRow(4, 'producer id and epoch without transactions', producer(null, { producerId: 5, producerEpoch: 3 })),
];
