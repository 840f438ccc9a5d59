import { isStorageError, RobustError, StorageError, type ToldError, toldError } from '@robustmq/core';
import type { CoreFailed } from '@robustmq/raft-core';
import { isForkedLog } from './forked-log.ts';
import { REPLACE } from './log/raft-log.ts';

/** The core has only these words for a leader that counts on entries which are not here. */
const LACKS_ENTRIES = /tocommit\(\d+\) is out of range/;
const OLDER = 'the log of this member lacks entries that it once had, as after a restore from a backup';

/** A log that is whole but older than what it once promised is CORRUPT: opened again, it would vote again. */
export function explainOlderLog(error: CoreFailed): Error {
  return LACKS_ENTRIES.test(error.message) ? olderLog() : error;
}

export function olderLog(): StorageError {
  return new StorageError('CORRUPT', OLDER, { hint: REPLACE });
}

export function isOlderLog(failure: unknown): boolean {
  return isStorageError(failure, 'CORRUPT') && failure.message.includes(OLDER);
}

/** What to tell the node of a failure that no waiting mends. */
export function lastingFailure(failure: unknown): ToldError | undefined {
  if (failure instanceof RobustError && failure.code === 'CLUSTER_EXISTS') return toldError(failure);
  if (!isStorageError(failure, 'CORRUPT') || failure.hint === undefined) return undefined;
  const { code, message, hint } = failure;
  return hint === REPLACE || isForkedLog(failure) ? { code, message, hint } : undefined;
}
