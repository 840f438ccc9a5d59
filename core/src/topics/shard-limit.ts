/**
 * The limit on the shards of all topics together. By default, exceeding it is only a warning.
 * `storage.maxShards` makes it an error.
 */
import type { StorageProblem } from '../engine/status.ts';
import { isStorageError, RobustError, StorageError } from '../runtime/errors.ts';

/** The number of shards that a cluster is designed for, not counting internal topics. */
export const SUPPORTED_SHARDS = 100_000;

/** @throws TOPIC_INVALID if adding shards would exceed `maxShards` */
export function checkShardLimit(existing: number, added: number, maxShards: number | undefined): void {
  if (maxShards === undefined || added <= 0 || existing + added <= maxShards) return;
  throw new StorageError(
    'TOPIC_INVALID',
    `all topics together may have ${maxShards} shards: they have ${existing}, and this would add ${added}`,
    {
      hint: 'Use fewer shards, delete unused topics, or raise storage.maxShards',
      cause: new RobustError('TOO_MANY_SHARDS', 'storage.maxShards is reached'),
    },
  );
}

/** Whether {@link checkShardLimit} threw the error. Protocols report it as a quota, not as an invalid name. */
export function isShardLimitError(error: unknown): boolean {
  return isStorageError(error) && error.cause instanceof RobustError && error.cause.code === 'TOO_MANY_SHARDS';
}

export function shardLimitWarnings(existing: number, maxShards: number = SUPPORTED_SHARDS): StorageProblem[] {
  if (existing <= maxShards) return [];
  const detail = `all topics together have ${existing} shards, and the limit is ${maxShards}. Delete unused topics, or raise storage.maxShards`;
  return [{ code: 'TOO_MANY_SHARDS', where: 'topics', detail }];
}
