import { oneRecord } from '../batches.ts';
import { type Message, type Prepared, rowsOf, type WrongRequest } from '../wrong-request.ts';

const transactionRequest = (rest: Message) => (at: Prepared) => ({
  transactionalId: 'open',
  producerId: at.transactionalProducerId,
  producerEpoch: 0,
  ...rest,
});

const addPartitionsRequest =
  (name: string, partitions: number[], rest: Message = {}) =>
  (at: Prepared) => {
    const { transactionalId, producerId, producerEpoch } = transactionRequest(rest)(at);
    return {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: [{ name, partitions }],
    };
  };

const produceRequest =
  (index: number, { epoch = 0, sequence = 0, transactional = true } = {}) =>
  (at: Prepared) => {
    const records = [oneRecord({ transactional, producer: { id: at.transactionalProducerId, epoch, sequence } })];
    return {
      transactionalId: 'open',
      acks: -1,
      timeoutMs: 5000,
      topicData: [{ name: 'known', partitionData: [{ index, records }] }],
    };
  };

const commitRequest = (rest: Message, partitionIndex = 0) =>
  transactionRequest({
    groupId: 'stable',
    memberId: '',
    topics: [{ name: 'known', partitions: [{ partitionIndex, committedOffset: 1, committedMetadata: '' }] }],
    ...rest,
  });

const [partitions, offsets, commit, end, produce] = [
  'AddPartitionsToTxn',
  'AddOffsetsToTxn',
  'TxnOffsetCommit',
  'EndTxn',
  'Produce',
].map(rowsOf);

/** One transaction from start to end, with the errors possible at each step. */
export const transactions: readonly WrongRequest[] = [
  end(3, 'no transaction has begun', transactionRequest({ committed: false })),
  partitions(3, 'an unknown transactional id', addPartitionsRequest('known', [0], { transactionalId: 'nobody' })),
  partitions(3, 'another producer id', addPartitionsRequest('known', [0], { producerId: 987_657 })),
  partitions(3, 'another epoch', addPartitionsRequest('known', [0], { producerEpoch: 5 })),
  partitions(1, 'another epoch, in an old version', addPartitionsRequest('known', [0], { producerEpoch: 5 })),
  partitions(3, 'an unknown topic', addPartitionsRequest('unknown', [0])),
  partitions(3, 'an unknown partition together with a known one', addPartitionsRequest('known', [0, 99])),
  partitions(3, 'a valid request', addPartitionsRequest('known', [0])),
  produce(9, 'a partition that is not in the transaction', produceRequest(1)),
  produce(9, 'another epoch than the transaction has', produceRequest(0, { epoch: 5 })),
  produce(9, 'a valid request in a transaction', produceRequest(0)),
  produce(9, 'outside of the open transaction', produceRequest(0, { sequence: 1, transactional: false })),
  commit(3, 'a group that is not in the transaction', commitRequest({})),
  offsets(3, 'another epoch', transactionRequest({ groupId: 'stable', producerEpoch: 5 })),
  offsets(3, 'a valid request', transactionRequest({ groupId: 'stable' })),
  commit(3, 'another epoch', commitRequest({ producerEpoch: 5 })),
  commit(3, 'an unknown member', commitRequest({ memberId: 'nobody', generationId: 1 })),
  commit(3, 'another generation', (at) => commitRequest({ ...at.stable, generationId: 99 })(at)),
  commit(3, 'an unknown partition', commitRequest({}, 99)),
  commit(2, 'no member, in an old version', commitRequest({})),
  rowsOf('OffsetFetch')(7, 'an offset of an open transaction', {
    groupId: 'stable',
    requireStable: true,
    topics: [{ name: 'known', partitionIndexes: [0, 1] }],
  }),
  rowsOf('DescribeTransactions')(0, 'an unknown id together with a known one', {
    transactionalIds: ['open', 'nobody'],
  }),
  rowsOf('DescribeProducers')(0, 'an unknown partition', { topics: [{ name: 'known', partitionIndexes: [0, 99] }] }),
  rowsOf('ListTransactions')(1, 'an unknown state', { stateFilters: ['Odd'], producerIdFilters: [] }),
  end(3, 'another epoch', transactionRequest({ committed: true, producerEpoch: 5 })),
  end(3, 'a valid request', transactionRequest({ committed: true })),
];
