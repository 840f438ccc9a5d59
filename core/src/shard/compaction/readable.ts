import { type BatchHeader, isControl, isTransactional } from '../../batch/header.ts';
import { RecordCursor } from '../../batch/records-cursor.ts';
import type { Pace } from '../../runtime/async/pace.ts';
import { isStorageError } from '../../runtime/errors.ts';
import type { DecidedTransactions } from './decided-transactions.ts';

/**
 * True for batches whose keys compaction ignores: markers, and batches of transactions that are not known to be
 * committed.
 */
export function isMarkerOrUncommitted(header: BatchHeader, transactions: DecidedTransactions | undefined): boolean {
  return isControl(header) || (transactions?.isAborted(header) ?? isTransactional(header));
}

/** Returns a cursor before the batch's first record, or undefined if the batch cannot be fully decoded. */
export async function openIfDecodable(
  chunk: Uint8Array,
  at: number,
  maxBytes: number,
  pace: Pace | undefined,
): Promise<RecordCursor | undefined> {
  try {
    const probe = await RecordCursor.open(chunk, at, maxBytes);
    while (probe.next()) {
      const turn = pace?.step(probe.steps);
      if (turn !== undefined) await turn;
    }
    probe.rewind();
    return probe;
  } catch (error) {
    if (isStorageError(error, 'BATCH_INVALID')) return undefined;
    throw error;
  }
}
