/**
 * The records of `__transactions`. Values use Meta's row format.
 *
 *     t U+0000 transactional id    its producer and its latest transaction
 */

import { keyOf, SEPARATOR, type StateRecord, unknownRecord } from '@robustmq/broker-common/internal/state';
import { type RowCodec, rowCodec } from '@robustmq/core/internal/meta';
import { expectNumbers } from '../coordinator/records.ts';

/** The transaction states, named as in Kafka's tools. */
export const STATES = ['Empty', 'Ongoing', 'PrepareCommit', 'PrepareAbort', 'CompleteCommit', 'CompleteAbort'] as const;

export interface Producer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** What a transaction writes to. */
export interface Participants {
  /** By topic id. */
  readonly partitions: Readonly<Record<string, readonly number[]>>;
  readonly groups: readonly string[];
}

export interface Transaction extends Producer, Participants {
  readonly state: (typeof STATES)[number];
  /** The number of transactions begun under this id. Shards and groups use it to reject late writes. */
  readonly number: number;
  readonly timeoutMs: number;
  /** Wall times in ms. `begunAt` is -1 if no transaction has begun. */
  readonly begunAt: number;
  readonly changedAt: number;
  /**
   * The previous producer epoch, if it was bumped by the producer's own request or a timeout and not by another
   * instance. That producer may request the new epoch (KIP-360).
   */
  readonly former: Producer | null;
}

export function transactionRecord(id: string, transaction: Transaction | null): StateRecord {
  return { key: keyOf('t', id), value: transaction && codec.encode(transaction) };
}

/** @throws CORRUPT, FORMAT_TOO_NEW */
export function readRecord({ key, value }: StateRecord): {
  readonly id: string;
  readonly transaction: Transaction | null;
} {
  const [letter, id = ''] = key.split(SEPARATOR);
  if (letter !== 't') throw unknownRecord(letter, '__transactions');
  return { id, transaction: value && codec.decode(value, key) };
}

const codec: RowCodec<Transaction> = rowCodec('t', 1, (json) => {
  expectNumbers(json, 'producerId', 'producerEpoch', 'number', 'timeoutMs', 'begunAt', 'changedAt');
  return json as unknown as Transaction; // fields added by newer builds are preserved
});
