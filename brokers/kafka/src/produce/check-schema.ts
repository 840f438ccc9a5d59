import {
  type CheckedRecord,
  isStorageError,
  type Logger,
  type SchemaCheck,
  type Shard,
  type Topic,
} from '@robustmq/core';
import type { RecordCursor } from '@robustmq/core/internal/batch';
import { SchemaMismatch } from '@robustmq/core/internal/broker';
import type { RequestContext } from '../api/api.ts';
import { failureOf, type KafkaFailure } from '../storage-errors.ts';
import { invalidBatch } from './invalid-batch.ts';
import type { RecordError } from './record-errors.ts';

export interface SchemaFailure extends KafkaFailure {
  readonly recordErrors?: readonly RecordError[];
}

const RECORDS_PER_CHECK = 1000;
/** Limits one check to fewer records if they have many headers: see `RecordCursor.steps`. */
const STEPS_PER_CHECK = 16_384;
/** Above this limit no per-record errors are listed, which clients take to mean that all records failed. */
const MAX_RECORD_ERRORS = 1000;

/**
 * The node's schema check, scheduled under this client's principal. After a retryable failure, the producer's later
 * batches must not overtake this one.
 */
export function schemaCheckFor(batch: Buffer, shard: Shard, { services, principal }: RequestContext): SchemaCheck {
  return {
    check: (topic, records) =>
      services.schemas.check(topic, records, principal)?.catch((error: unknown) => {
        if (isStorageError(error) && error.retryable) shard.expectAgain(batch);
        throw error;
      }),
  };
}

/**
 * Checks decodable records against the topic's schemas. The whole batch is rejected, and the client is told which
 * records do not match.
 */
export async function checkSchema(
  batch: Buffer,
  cursor: RecordCursor,
  topic: Topic,
  schemas: SchemaCheck,
  logger: Logger,
): Promise<SchemaFailure | undefined> {
  try {
    const mismatch = await mismatchIn(cursor, topic, schemas);
    if (mismatch === undefined) return undefined;
    const failed = invalidBatch(batch, failureOf(mismatch, logger).message);
    if (failed.error !== 'INVALID_RECORD' || mismatch.misfits.length > MAX_RECORD_ERRORS) return failed;
    const recordErrors = mismatch.misfits.map(({ index, reason }) => ({
      batchIndex: index,
      batchIndexErrorMessage: reason,
    }));
    return { ...failed, recordErrors };
  } catch (error) {
    return failureOf(error, logger);
  }
}

async function mismatchIn(
  cursor: RecordCursor,
  topic: Topic,
  schemas: SchemaCheck,
): Promise<SchemaMismatch | undefined> {
  const misfits: SchemaMismatch['misfits'][number][] = [];
  cursor.rewind();
  for (let first = 0, hasMore = cursor.next(); hasMore && misfits.length <= MAX_RECORD_ERRORS;) {
    const records: CheckedRecord[] = [];
    for (
      let steps = 0;
      hasMore && records.length < RECORDS_PER_CHECK && steps < STEPS_PER_CHECK;
      hasMore = cursor.next()
    ) {
      records.push({ key: cursor.key, value: cursor.value, headers: cursor.headers() });
      steps += cursor.steps;
    }
    try {
      await schemas.check(topic, records);
    } catch (error) {
      if (!(error instanceof SchemaMismatch)) throw error;
      misfits.push(...error.misfits.map(({ index, reason }) => ({ index: first + index, reason })));
    }
    first += records.length;
  }
  return misfits.length === 0 ? undefined : new SchemaMismatch(topic.name, misfits);
}
