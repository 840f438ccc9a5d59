import { isLogAppendTime, isStorageError, readHeader, type Shard, type Topic } from '@robustmq/core';
import type { RequestContext } from '../api/api.ts';
import { isFailure, shardFor } from '../api/partition.ts';
import { failure, failureOf, type KafkaFailure, produceFailure } from '../storage-errors.ts';
import { checkHeader } from './check-header.ts';
import type { SchemaFailure } from './check-schema.ts';
import { invalidBatch } from './invalid-batch.ts';
import { type RecordError, recordsWithoutKey } from './record-errors.ts';

/** One partition's batch with its target shard, or the reason it was rejected. */
export interface PartitionBatch {
  readonly index: number;
  readonly batch: Buffer;
  readonly target: Shard | KafkaFailure;
  /** The number of its transaction, once it is admitted. */
  readonly transaction?: number;
}

export interface PartitionResponse {
  readonly index: number;
  readonly errorCode: number;
  readonly baseOffset: number;
  readonly logAppendTimeMs?: number;
  readonly logStartOffset?: number;
  readonly errorMessage: string | null;
  readonly recordErrors: readonly RecordError[];
  readonly currentLeader?: { readonly leaderId: number; readonly leaderEpoch: number } | undefined;
}

const NO_RECORD_ERRORS: readonly RecordError[] = [];

export function partitionBatchOf(
  { index, records }: { readonly index: number; readonly records: Buffer | null },
  found: Topic | KafkaFailure,
  context: RequestContext,
): PartitionBatch {
  const target = isFailure(found) ? found : (checkHeader(records, context.version) ?? shardFor(context, found, index));
  const internal = !isFailure(target) && target.topic.internal;
  return {
    index,
    batch: records ?? Buffer.alloc(0),
    target: internal ? failure('INVALID_TOPIC_EXCEPTION', 'clients cannot produce to internal topics') : target,
  };
}

/**
 * Applies the shard's backpressure (its append credit). Returns undefined if the batch can be appended now, or a
 * promise that resolves when to check again.
 */
export function waitForCredit({ target, batch }: PartitionBatch): Promise<void> | undefined {
  return isFailure(target) ? undefined : target.ready(batch.length);
}

/**
 * Appends the batch once there is credit. Many batches may wait for the same credit, so the check and the append happen
 * in the same turn.
 */
export async function appendWhenReady(
  partitionBatch: PartitionBatch,
  context: RequestContext,
): Promise<PartitionResponse> {
  const { signal } = context;
  // stop waiting if the client disconnects
  for (
    let wait = waitForCredit(partitionBatch);
    wait !== undefined && !signal.aborted;
    wait = waitForCredit(partitionBatch)
  ) {
    const waited = new AbortController();
    const disconnected = new Promise<void>((resolve) => {
      signal.addEventListener('abort', () => resolve(), { once: true, signal: waited.signal });
    });
    // the append below reports the error
    const failed = await Promise.race([wait, disconnected]).then(
      () => false,
      () => true,
    );
    waited.abort();
    if (failed) break;
  }
  return append(partitionBatch, context);
}

export function append(
  { index, batch, target, transaction }: PartitionBatch,
  context: RequestContext,
): Promise<PartitionResponse> | PartitionResponse {
  if (isFailure(target)) return errorResponse(index, target, context);
  return target.append([batch], { transaction }).then(
    async ({ base }) => {
      const header = readHeader(batch);
      context.countRecords(header.recordCount);
      return {
        index,
        errorCode: 0,
        baseOffset: base,
        errorMessage: null,
        recordErrors: NO_RECORD_ERRORS,
        logAppendTimeMs: isLogAppendTime(header) ? header.maxTimestamp : -1,
        logStartOffset: await logStartOf(target),
      };
    },
    async (error: unknown) => {
      const refused = failureOf(error, context.logger);
      const failed = refused.error === 'CORRUPT_MESSAGE' ? invalidBatch(batch, refused.message) : refused;
      const moved = failed.error === 'NOT_LEADER_OR_FOLLOWER' && target.owner !== context.services.node.id;
      const currentLeader = moved ? leaderOf(target, context) : undefined;
      const recordErrors = isStorageError(error, 'KEY_MISSING')
        ? await recordsWithoutKey(batch, context.pace)
        : NO_RECORD_ERRORS;
      return { ...errorResponse(index, failed, context), currentLeader, recordErrors };
    },
  );
}

/** KIP-951: the leader and epoch that Metadata would report. */
function leaderOf({ topic, index }: Shard, { services }: RequestContext): PartitionResponse['currentLeader'] {
  const { node, epoch } = services.storage.ownerOf(topic, index);
  return { leaderId: node, leaderEpoch: epoch };
}

/**
 * Returns the log start offset, or -1 on an error. The batch is already stored, so losing the shard now must not fail
 * the append.
 */
function logStartOf(shard: Shard): Promise<number> {
  return shard.offsets().then(
    ({ logStart }) => logStart,
    () => -1,
  );
}

function errorResponse(index: number, why: SchemaFailure, context: RequestContext): PartitionResponse {
  const failed = produceFailure(why, context.version);
  context.services.metrics.error(failed.code);
  return {
    index,
    errorCode: failed.code,
    baseOffset: -1,
    errorMessage: failed.message,
    recordErrors: why.recordErrors ?? NO_RECORD_ERRORS,
  };
}
