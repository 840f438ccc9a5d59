import { readRecord, transactionRecord } from './records.ts';
import { fence } from './rules.ts';

/**
 * Returns the replacement for a `__transactions` record when a snapshot is restored. An ongoing transaction is aborted
 * as if it had timed out, because its producer may have written more since and must not commit only the part in the
 * snapshot.
 */
export function abortIfOngoing(key: string, value: Uint8Array): Uint8Array | undefined {
  const { id, transaction } = readRecord({ key, value });
  if (transaction?.state !== 'Ongoing') return undefined;
  const { producerId, producerEpoch } = transaction;
  return transactionRecord(id, fence(transaction, { producerId, producerEpoch })).value ?? undefined;
}
