import { oneRecord } from '../batches.ts';
import { type Message, type Prepared, rowsOf, type WrongRequest } from '../wrong-request.ts';

const from = (rest: Message) => (at: Prepared) => ({
  transactionalId: 'open',
  producerId: at.transactionalProducerId,
  producerEpoch: 0,
  ...rest,
});

const adding =
  (name: string, partitions: number[], rest: Message = {}) =>
  (at: Prepared) => {
    const { transactionalId, producerId, producerEpoch } = from(rest)(at);
    return {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: [{ name, partitions }],
    };
  };

const writing =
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

const committing = (rest: Message, partitionIndex = 0) =>
  from({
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
  end(3, 'none has begun', from({ committed: false })),
  partitions(3, 'an unknown transactional id', adding('known', [0], { transactionalId: 'nobody' })),
  partitions(3, 'another producer id', adding('known', [0], { producerId: 987_657 })),
  partitions(3, 'another epoch', adding('known', [0], { producerEpoch: 5 })),
  partitions(1, 'another epoch, in an old version', adding('known', [0], { producerEpoch: 5 })),
  partitions(3, 'an unknown topic', adding('unknown', [0])),
  partitions(3, 'an unknown partition beside a known one', adding('known', [0, 99])),
  partitions(3, 'nothing wrong', adding('known', [0])),
  produce(9, 'a partition that is not in the transaction', writing(1)),
  produce(9, 'another epoch than the transaction has', writing(0, { epoch: 5 })),
  produce(9, 'nothing wrong, in a transaction', writing(0)),
  produce(9, 'outside of the open transaction', writing(0, { sequence: 1, transactional: false })),
  commit(3, 'a group that is not in the transaction', committing({})),
  offsets(3, 'another epoch', from({ groupId: 'stable', producerEpoch: 5 })),
  offsets(3, 'nothing wrong', from({ groupId: 'stable' })),
  commit(3, 'another epoch', committing({ producerEpoch: 5 })),
  commit(3, 'an unknown member', committing({ memberId: 'nobody', generationId: 1 })),
  commit(3, 'another generation', (at) => committing({ ...at.stable, generationId: 99 })(at)),
  commit(3, 'an unknown partition', committing({}, 99)),
  commit(2, 'no member, in an old version', committing({})),
  rowsOf('OffsetFetch')(7, 'an offset of an open transaction', {
    groupId: 'stable',
    requireStable: true,
    topics: [{ name: 'known', partitionIndexes: [0, 1] }],
  }),
  rowsOf('DescribeTransactions')(0, 'an unknown id beside a known one', { transactionalIds: ['open', 'nobody'] }),
  rowsOf('DescribeProducers')(0, 'an unknown partition', { topics: [{ name: 'known', partitionIndexes: [0, 99] }] }),
  rowsOf('ListTransactions')(1, 'an unknown state', { stateFilters: ['Odd'], producerIdFilters: [] }),
  end(3, 'another epoch', from({ committed: true, producerEpoch: 5 })),
  end(3, 'nothing wrong', from({ committed: true })),
];
