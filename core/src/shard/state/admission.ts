import { type BatchHeader, isTransactional } from '../../batch/header.ts';
import { StorageError } from '../../runtime/errors.ts';
import { MAX_OPEN_TRANSACTIONS } from './open-transactions.ts';
import type { ShardState } from './shard-state.ts';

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
