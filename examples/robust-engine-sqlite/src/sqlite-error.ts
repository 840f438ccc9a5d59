import { StorageError } from '@robustmq/core/engine';
import { isCorruption } from './damage.ts';

/** Maps SQLite's errors for a damaged file to CORRUPT. Core turns every other error into IO_ERROR. */
export function withStorageErrors<T>(run: () => T): T {
  try {
    return run();
  } catch (error) {
    if (isCorruption(error)) throw new StorageError('CORRUPT', String(error), { cause: error });
    throw error;
  }
}
