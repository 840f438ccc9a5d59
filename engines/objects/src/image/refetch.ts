import { isStorageError } from '@robustmq/core';
import type { PieceCache } from '../read/piece-cache.ts';

/**
 * Bytes can be corrupted in transit or in memory, so they are fetched once more before they are reported as damaged.
 * Damaged bytes never stay in the cache.
 */
export async function refetchIfCorrupt<T>(pieces: PieceCache, key: string, fetch: () => Promise<T>): Promise<T> {
  try {
    return await fetch();
  } catch (error) {
    if (!isStorageError(error, 'CORRUPT')) throw error;
    pieces.drop(key);
  }
  try {
    return await fetch();
  } catch (error) {
    if (isStorageError(error, 'CORRUPT')) pieces.drop(key);
    throw error;
  }
}
