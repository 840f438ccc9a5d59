const SQLITE_CORRUPT = 11;
const SQLITE_NOTADB = 26;

/** Thrown for a row that is missing or has a wrong digest. */
export class DamagedRowError extends Error {}

export function isCorruption(error: unknown): boolean {
  // set on node:sqlite errors; the low byte is the primary result code
  const { errcode = 0 } = error as { readonly errcode?: number };
  return error instanceof DamagedRowError || errcode % 256 === SQLITE_CORRUPT || errcode % 256 === SQLITE_NOTADB;
}
