import { isTransactional, readHeader, type Shard } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { isFailure } from '../api/partition.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { transactionFor } from '../transactions/change-transaction.ts';
import { andThen } from './and-then.ts';
import { checkDelayed } from './check-delayed.ts';
import { checkRecords } from './check-records.ts';
import type { PartitionBatch } from './partition-batch.ts';

/**
 * Runs the checks that may be asynchronous: the batch's records and its transaction. Usually both finish synchronously.
 */
export function admit(
  partitionBatch: PartitionBatch,
  transactionalId: string | null,
  context: RequestContext,
): PartitionBatch | Promise<PartitionBatch> {
  const { target, batch } = partitionBatch;
  if (isFailure(target)) return partitionBatch;
  const checked = andThen(
    checkRecords(batch, target, context),
    (failed) => failed ?? checkDelayed(batch, target, context),
  );
  return andThen(checked, (verdict) => {
    const [admitted, failed] = Buffer.isBuffer(verdict)
      ? [{ ...partitionBatch, batch: verdict }]
      : [partitionBatch, verdict];
    return andThen(failed ?? transactionOf(batch, target, transactionalId, context), (found) => {
      if (found === undefined) return admitted;
      return typeof found === 'number' ? { ...admitted, transaction: found } : { ...admitted, target: found };
    });
  });
}

type TransactionCheck = number | KafkaFailure | undefined;

/**
 * Returns the batch's transaction number. Only the coordinator knows whether a batch may open a transaction in this
 * shard. The shard rejects the batch if the marker has arrived in the meantime.
 */
function transactionOf(
  batch: Buffer,
  shard: Shard,
  transactionalId: string | null,
  context: RequestContext,
): TransactionCheck | Promise<TransactionCheck> {
  const header = readHeader(batch);
  if (!isTransactional(header)) return undefined;
  if (transactionalId === null)
    return failure('TRANSACTIONAL_ID_AUTHORIZATION_FAILED', 'a transactional batch needs a transactional id');
  const found = transactionFor(context, 'write', transactionalId);
  if (isFailure(found)) return found;
  const [producer] = shard.producers?.(header.producerId) ?? [];
  if (producer?.openFrom !== undefined && producer.producerEpoch === header.producerEpoch)
    return producer.endedTransaction + 1;
  const participants = { partitions: { [shard.topic.id]: [shard.index] }, groups: [] };
  return context.services.transactions.verify(found.id, header, participants, context.signal).then(
    (answer) =>
      typeof answer === 'number'
        ? answer
        : failure(answer, `this producer of ${transactionalId} has no open transaction with this partition`),
    (error: unknown) => {
      shard.expectAgain?.(batch);
      // Kafka returns this code too, and all clients retry it
      return failure('NOT_ENOUGH_REPLICAS', `the transaction coordinator does not answer: ${error}`);
    },
  );
}
