import { damaged, oneRecord, withWrongHeader } from '../batches.ts';
import { LONG_NAME, type Message, rowsOf, UNKNOWN_ID, type WrongRequest, ZERO_ID } from '../wrong-request.ts';

interface ProduceTarget {
  readonly name?: string;
  readonly topicId?: string;
  readonly index?: number;
  readonly acks?: number;
  readonly transactionalId?: string;
}

function write(batches: readonly Buffer[], to: ProduceTarget = {}): Message {
  const { name = 'known', topicId = ZERO_ID, index = 0, acks = -1, transactionalId = null } = to;
  const partitionData = [{ index, records: batches }];
  return { transactionalId, acks, timeoutMs: 5000, topicData: [{ name, topicId, partitionData }] };
}

const row = rowsOf('Produce');

export const produce: readonly WrongRequest[] = [
  row(9, 'a valid request', write([oneRecord()])),
  row(9, 'a partition that the topic does not have', write([oneRecord()], { index: 99 })),
  row(9, 'a negative partition', write([oneRecord()], { index: -1 })),
  row(9, 'an unknown topic', write([oneRecord()], { name: 'unknown-to-produce' })),
  row(9, 'a topic without a name', write([oneRecord()], { name: '' })),
  row(9, 'a forbidden character in the name', write([oneRecord()], { name: 'a/b' })),
  row(9, 'a name that is too long', write([oneRecord()], { name: LONG_NAME })),
  row(9, 'an internal topic', (at) => write([oneRecord()], { name: at.internalTopic })),
  row(13, 'a valid request by topic id', (at) => write([oneRecord()], { topicId: at.topicId })),
  row(13, 'an unknown topic id', write([oneRecord()], { topicId: UNKNOWN_ID })),
  row(13, 'a topic id of zeros', write([oneRecord()]), 'a zero id means no id, so the topic is looked up by its name'),
  row(9, 'acks=2', write([oneRecord()], { acks: 2 })),
  row(9, 'acks=-2', write([oneRecord()], { acks: -2 })),
  row(
    9,
    'a topic twice',
    () => {
      const once = write([oneRecord()]);
      return { ...once, topicData: [once.topicData, once.topicData].flat() };
    },
    'we answer each occurrence',
  ),

  row(9, 'an empty set of records', write([])),
  row(9, 'two batches for one partition', write([oneRecord(), oneRecord()])),
  row(9, 'a batch that ends too early', write([oneRecord().subarray(0, 70)])),
  row(9, 'less than the header of a batch', write([oneRecord().subarray(0, 40)])),
  row(9, 'too few bytes for the batch length field', write([oneRecord().subarray(0, 10)])),
  row(9, 'a byte of a record changed: a wrong CRC', write([damaged(66, 0x33)])),
  row(
    9,
    'a CRC of 0',
    write([Buffer.concat([oneRecord().subarray(0, 17), Buffer.alloc(4), oneRecord().subarray(21)])]),
  ),
  row(9, 'a batch length that is too long', write([damaged(11, 200)])),
  row(9, 'a batch length of 0', write([damaged(11, 0)])),
  row(9, 'message format 0', write([damaged(16, 0)])),
  row(9, 'message format 1', write([damaged(16, 1)])),
  row(9, 'message format 3', write([damaged(16, 3)])),
  row(9, 'a negative message format', write([damaged(16, 0xff)])),
  row(
    9,
    'a codec that does not exist',
    write([withWrongHeader({ attributes: 5 })]),
    'the request is at fault, so we do not report a server error',
  ),
  row(
    9,
    'plain records said to be gzip',
    write([withWrongHeader({ attributes: 1 })]),
    'the request is at fault, so we do not report a server error',
  ),
  row(
    9,
    'plain records said to be snappy',
    write([withWrongHeader({ attributes: 2 })]),
    'the request is at fault, so we do not report a server error',
  ),
  row(
    9,
    'plain records said to be lz4',
    write([withWrongHeader({ attributes: 3 })]),
    'the request is at fault, so we do not report a server error',
  ),
  row(
    9,
    'plain records said to be zstd',
    write([withWrongHeader({ attributes: 4 })]),
    'the request is at fault, so we do not report a server error',
  ),
  row(6, 'zstd before version 7', write([oneRecord({ codec: 'zstd' })])),
  row(7, 'zstd from version 7 on', write([oneRecord({ codec: 'zstd' })])),
  row(
    9,
    'a record count of 2 in a batch of one record',
    write([withWrongHeader({ recordCount: 2, lastOffsetDelta: 1 })]),
  ),
  row(9, 'a count of 0', write([withWrongHeader({ recordCount: 0 })])),
  row(9, 'a negative count', write([withWrongHeader({ recordCount: -1 })])),
  row(9, 'a last offset delta beyond the count', write([withWrongHeader({ lastOffsetDelta: 5 })])),
  row(9, 'a base offset that is not 0', write([withWrongHeader({ baseOffset: 7 })])),
  row(9, 'a control batch', write([oneRecord({ control: true })])),
  row(9, 'a record larger than max.message.bytes', write([oneRecord({ bytes: 1_100_000 })])),
  row(9, 'a record without a key for a compacted topic', write([oneRecord({ key: null })], { name: 'compacted' })),
  row(
    9,
    'a timestamp two hours in the future',
    () => write([oneRecord({ timestamp: Date.now() + 7_200_000 })]),
    'retention uses the append time, so a wrong producer clock does no harm',
  ),
  row(
    9,
    'the LogAppendTime bit',
    write([withWrongHeader({ attributes: 8 })]),
    'consumers would mistake the timestamp of the producer for that of the broker',
  ),
  row(9, 'no timestamp', write([oneRecord({ timestamp: -1 })])),

  row(9, 'a repeated sequence number from an idempotent producer', (at) =>
    write([oneRecord({ producer: { id: at.producerId, epoch: 0, sequence: 0 } })], { index: 1 }),
  ),
  row(9, 'a gap in the sequence', (at) =>
    write([oneRecord({ producer: { id: at.producerId, epoch: 0, sequence: 5 } })], { index: 1 }),
  ),
  row(9, 'a new epoch that does not begin with 0', (at) =>
    write([oneRecord({ producer: { id: at.producerId, epoch: 1, sequence: 5 } })], { index: 1 }),
  ),
  row(9, 'a new epoch', (at) =>
    write([oneRecord({ producer: { id: at.producerId, epoch: 2, sequence: 0 } })], { index: 1 }),
  ),
  row(9, 'a stale epoch', (at) =>
    write([oneRecord({ producer: { id: at.producerId, epoch: 1, sequence: 0 } })], { index: 1 }),
  ),
  row(
    9,
    'an unknown producer, in the middle of its sequence',
    write([oneRecord({ producer: { id: 987_654, epoch: 0, sequence: 7 } })], { index: 1 }),
  ),
  row(9, 'a producer id without a sequence', write([oneRecord({ producer: { id: 987_655, epoch: 0, sequence: -1 } })])),
  row(
    9,
    'a transactional batch without a transactional id',
    write([oneRecord({ transactional: true, producer: { id: 987_656, epoch: 0, sequence: 0 } })]),
  ),
  row(9, 'a transactional id with a batch that is not transactional', write([oneRecord()], { transactionalId: 'tx' })),
];
