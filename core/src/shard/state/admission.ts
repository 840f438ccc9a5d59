import { type BatchHeader, isTransactional } from '../../batch/header.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { Clock } from '../../runtime/world.ts';
import { MAX_OPEN_TRANSACTIONS } from './open-transactions.ts';
import type { ShardState } from './shard-state.ts';

/** @throws BACKPRESSURE if the shard could remember the batch only by forgetting a producer that may still retry */
export function checkRoom(
  header: Pick<BatchHeader, 'producerId' | 'attributes'>,
  pending: number,
  clock: Clock,
  { producers, transactions }: ShardState,
  shard: { readonly where: string },
): void {
  if (producers.hasRoomFor(header, pending, clock, transactions)) return;
  throw new StorageError('BACKPRESSURE', `${producers.size} idempotent producers have just written to this shard`, {
    where: shard.where,
    hint: 'Reuse producers, or add partitions',
  });
}

/** Checks a producer's new batch against the shard's transaction state. @throws TRANSACTION_STATE, BACKPRESSURE */
export function checkTransaction(
  header: Pick<BatchHeader, 'producerId' | 'attributes'>,
  transaction: number | undefined,
  { producers, transactions }: ShardState,
  shard: { readonly where: string },
): void {
  const { producerId } = header;
  const isOpen = transactions.firstOf(producerId) !== undefined;
  if (!isTransactional(header)) {
    if (isOpen)
      throw new StorageError(
        'TRANSACTION_STATE',
        `producer ${producerId} sent a batch outside of its open transaction`,
      );
  } else if (transaction !== undefined && transaction <= producers.lastEndedTransactionOf(producerId))
    throw new StorageError('TRANSACTION_STATE', `the transaction of producer ${producerId} has ended`);
  else if (!isOpen && transactions.size >= MAX_OPEN_TRANSACTIONS)
    throw new StorageError('BACKPRESSURE', `${transactions.size} transactions are open in this shard`, {
      where: shard.where,
      hint: 'End some of them first',
    });
}
