import { errorMessage } from '../runtime/error-message.ts';
import { DAMAGE_CODES, isStorageError, StorageError } from '../runtime/errors.ts';

/** Converts any thrown value to a `StorageError`. */
export function asStorageError(error: unknown, where: string): StorageError {
  if (isStorageError(error)) return error;
  return new StorageError('WRITER_FAILED', errorMessage(error), {
    where,
    cause: error,
  });
}

export function isDamage(error: unknown): error is StorageError {
  return isStorageError(error, ...DAMAGE_CODES);
}

/** Whether a retry would fail in the same way. */
export function needsOperator(error: StorageError): boolean {
  return isStorageError(error, 'CORRUPT', 'SEGMENT_LOST', 'SEGMENT_UNKNOWN', 'FORMAT_TOO_NEW');
}
