import { isStorageError, RobustError, StorageError } from '@robustmq/core';
import { type ErrorJson, errorToJson } from '@robustmq/core/internal/runtime';
import type { CoreFailed } from '@robustmq/raft-core';
import { isForkedLog } from './forked-log.ts';
import { REPLACE_MEMBER_HINT } from './log/raft-log.ts';

/** This message is the core's only signal that a leader relies on entries which this log lacks. */
const MISSING_ENTRIES_PATTERN = /tocommit\(\d+\) is out of range/;
const OLDER_LOG_MESSAGE = 'the log of this member lacks entries that it once had, as after a restore from a backup';

/**
 * Converts the core's failure to CORRUPT if the log is intact but lacks entries that it once acknowledged. Otherwise
 * the member would be reopened and could vote again.
 */
export function explainOlderLog(error: CoreFailed): Error {
  return MISSING_ENTRIES_PATTERN.test(error.message) ? olderLog() : error;
}

export function olderLog(): StorageError {
  return new StorageError('CORRUPT', OLDER_LOG_MESSAGE, { hint: REPLACE_MEMBER_HINT });
}

export function isOlderLog(failure: unknown): boolean {
  return isStorageError(failure, 'CORRUPT') && failure.message.includes(OLDER_LOG_MESSAGE);
}

/** The error to report to the node if the failure is permanent. */
export function permanentFailure(failure: unknown): ErrorJson | undefined {
  if (failure instanceof RobustError && ['CLUSTER_EXISTS', 'NODE_TWICE'].includes(failure.code))
    return errorToJson(failure);
  if (!isStorageError(failure, 'CORRUPT') || failure.hint === undefined) return undefined;
  const { code, message, hint } = failure;
  return hint === REPLACE_MEMBER_HINT || isForkedLog(failure) ? { code, message, hint } : undefined;
}
