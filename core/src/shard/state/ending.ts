import type { Ending } from '../../batch/transactions/control-batch.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { TransactionEnd } from '../../shard.ts';
import type { ShardState } from './shard-state.ts';

/**
 * The outcome for the marker that ends a producer's transaction, based on the committed state. `undefined` if no marker
 * is needed.
 * @throws PRODUCER_FENCED
 */
export function endingFor(end: TransactionEnd, { producers, transactions }: ShardState): Ending | undefined {
  const { producerId, producerEpoch, outcome, transaction } = end;
  const first = transactions.firstOf(producerId);
  if (transaction === undefined) {
    const epoch = producers.epochOf(producerId);
    if (epoch !== undefined && producerEpoch < epoch)
      throw new StorageError(
        'PRODUCER_FENCED',
        `producer ${producerId} has epoch ${epoch}, not ${producerEpoch} any more`,
      );
    if (first === undefined && producerEpoch === epoch) return undefined;
  } else if (transaction <= producers.lastEndedTransactionOf(producerId)) return undefined;
  if (typeof outcome === 'string') return outcome;
  return first !== undefined && first === outcome.commitFrom ? 'commit' : 'abort';
}
