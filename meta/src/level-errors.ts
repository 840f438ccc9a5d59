import { isDiskFull, StorageError } from '@robustmq/core';

const RESTORE_HINT = 'Restore the directory from a backup; the segments themselves are not touched';

/** The error for a database that does not hold what was acknowledged, and so must be neither read nor written. */
export function corrupt(dir: string, what: string, cause?: unknown): StorageError {
  return new StorageError('CORRUPT', `Meta database: ${what}`, { where: dir, cause, hint: RESTORE_HINT });
}

export function openError(error: unknown, dir: string): StorageError {
  const cause = causeOf(error);
  if (codeOf(cause) === 'LEVEL_LOCKED')
    return new StorageError('DIRECTORY_LOCKED', 'another process has the Meta database open', {
      where: dir,
      cause,
      hint: 'Stop the other node, or give this one a data directory of its own',
    });
  if (isDiskFull(error))
    return new StorageError('DISK_FULL', 'the disk of the Meta database is full', {
      where: dir,
      cause,
      hint: 'Free space there, then start again',
    });
  if (isDamage(cause)) return corrupt(dir, 'LevelDB cannot open it', cause);
  return new StorageError('IO_ERROR', 'the Meta database cannot be opened', { where: dir, cause, outcome: 'none' });
}

export function readError(cause: unknown, dir: string): StorageError {
  if (isDamage(cause)) return corrupt(dir, 'LevelDB reports damage', cause);
  return new StorageError('META_UNAVAILABLE', 'reading from the Meta database failed', {
    cause,
    where: dir,
    outcome: 'none',
  });
}

/** LevelDB reports a missing manifest and a truncated table as I/O errors. */
export function isDamage(error: unknown): boolean {
  if (codeOf(error) === 'LEVEL_CORRUPTION') return true;
  if (!(error instanceof Error) || codeOf(error) !== 'LEVEL_IO_ERROR') return false;
  // LOCK and LOG are created at each open, so if they are missing, the directory itself is missing
  return /\.ldb: Invalid argument$|(?<!\/LOCK|\/LOG): No such file or directory$/.test(error.message);
}

/** Unwraps LevelDB's own error, which `level` wraps when an open fails. */
export function causeOf(error: unknown): unknown {
  return error instanceof Error && error.cause !== undefined ? error.cause : error;
}

function codeOf(error: unknown): unknown {
  return typeof error === 'object' && error !== null && 'code' in error ? error.code : undefined;
}
