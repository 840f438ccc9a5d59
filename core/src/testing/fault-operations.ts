import { constants } from 'node:os';

export type FaultOperation = (typeof OPERATIONS)[number];

/** One operation of a file system. */
export interface FaultStep {
  readonly operation: FaultOperation;
  readonly path: string;
  /** The number of bytes by which the file grows. */
  readonly grows?: number;
  /** A write that is on the disk when it returns (O_DSYNC). */
  readonly synced?: boolean;
}

export type FaultCode = (typeof ERRORS)[number];

export const OPERATIONS = [
  'open',
  'create',
  'read',
  'write',
  'sync',
  'truncate',
  'rename',
  'unlink',
  'syncDirectory',
  'mkdir',
  'size',
  'readdir',
] as const;

/** The read-only operations: opening an existing file, reading it, getting its size, and listing a directory. */
export const READS: readonly FaultOperation[] = ['open', 'read', 'size', 'readdir'];

/** The operations that modify the disk. */
export const MODIFYING_OPERATIONS: readonly FaultOperation[] = OPERATIONS.filter((name) => !READS.includes(name));

export const ERRORS = ['EIO', 'ENOSPC', 'EMFILE', 'EACCES', 'ENOENT'] as const;

/** Builds an error with the same shape as Node's own. */
export function plannedError(code: FaultCode, operation: string, path: string): Error {
  const error = new Error(`${code}: planned fault, ${operation} '${path}'`);
  return Object.assign(error, { code, errno: -constants.errno[code], syscall: operation, path });
}
