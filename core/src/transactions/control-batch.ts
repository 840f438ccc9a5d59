/**
 * The control batch that ends a transaction, as Kafka writes it: one record whose key holds the outcome.
 *
 *     key    version int16 (0) | type int16: 0 abort, 1 commit
 *     value  version int16 (0) | coordinator epoch int32
 *
 * If the transaction has a number, it is stored in decimal in a header of that record. Clients ignore it.
 */
import { BATCH_HEADER_BYTES } from '../batch/header.ts';
import { RecordCursor } from '../batch/records-cursor.ts';
import { encodeBatch } from '../batch/records-encode.ts';

export type Ending = 'commit' | 'abort';

const ABORT = 0;
const COMMIT = 1;
const NUMBER_HEADER = 'robust.txn';

export interface EndedBy {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly ending: Ending;
  readonly transaction?: number;
}

export function encodeEnd({ producerId, producerEpoch, ending, transaction }: EndedBy, timestamp: number): Uint8Array {
  const key = Buffer.alloc(4);
  key.writeInt16BE(ending === 'commit' ? COMMIT : ABORT, 2);
  const producer = { id: producerId, epoch: producerEpoch, sequence: -1 };
  const headers = transaction === undefined ? [] : [{ key: NUMBER_HEADER, value: Buffer.from(String(transaction)) }];
  return encodeBatch([{ timestamp, key, value: Buffer.alloc(6), headers }], {
    producer,
    transactional: true,
    control: true,
  });
}

/** How the control batch at `at` ends its producer's transaction; undefined for a control record of another kind. */
export function endingOf(bytes: Uint8Array, at: number): Ending | undefined {
  // control batches are small and never compressed, so only the length is checked
  if (bytes.length < at + BATCH_HEADER_BYTES) return undefined;
  const cursor = new RecordCursor(bytes, at);
  const key = cursor.next() ? cursor.key : null;
  if (key === null || key.length < 4) return undefined;
  const type = Buffer.from(key.buffer, key.byteOffset, key.byteLength).readInt16BE(2);
  return type === COMMIT ? 'commit' : type === ABORT ? 'abort' : undefined;
}

/** The number of the transaction that the control batch at `at` ends, or 0 if it has none. */
export function transactionOf(bytes: Uint8Array, at: number): number {
  const cursor = new RecordCursor(bytes, at);
  const digits = cursor.next() ? cursor.headers().find(({ key }) => key === NUMBER_HEADER)?.value : undefined;
  const number = Number(Buffer.from(digits ?? []).toString());
  return Number.isSafeInteger(number) ? number : 0;
}
