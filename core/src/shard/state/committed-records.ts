import { type BatchHeader, isControl, isTransactional } from '../../batch/header.ts';
import { belongsTo } from '../../batch/transactions/aborted.ts';
import type { ShardRead } from '../../shard.ts';

/**
 * Whether a batch from a read with isolation `stable` is visible to readers: it is neither a marker nor part of an
 * aborted transaction.
 */
export function isVisibleToReaders(header: BatchHeader, { aborted }: Pick<ShardRead, 'aborted'>): boolean {
  if (isControl(header)) return false;
  return !isTransactional(header) || !aborted.some((one) => belongsTo(header, one));
}
