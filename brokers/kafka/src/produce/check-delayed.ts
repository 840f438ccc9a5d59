/**
 * Checks batches sent to the intake topic for delayed messages, which the setting `later.topic` names. Each record is a
 * message for another topic: the client must be authorized to write to that topic, and the topic must accept the
 * message.
 */
import { type IntakeRequest, parseIntakeRequest, withAuthor } from '@robustmq/broker-common/internal/delayed';
import { RecordReader } from '@robustmq/broker-common/internal/log';
import { intakeRefusal } from '@robustmq/broker-common/internal/topics';
import {
  type DelayedDelivery,
  isStorageError,
  readHeader,
  type Shard,
  type StoredRecord,
  type Topic,
} from '@robustmq/core';
import { collidingTopic } from '../admin/name-collision.ts';
import type { RequestContext } from '../api/api.ts';
import { autoCreate } from '../api/changes.ts';
import { isFailure, topicFor } from '../api/partition.ts';
import { failure, failureOf, type KafkaFailure } from '../storage-errors.ts';
import { ZERO_UUID } from '../wire/uuid.ts';
import { largeBatchLimiter } from './check-records.ts';
import { invalidBatch } from './invalid-batch.ts';

/**
 * The maximum number of records in such a batch. It is limited because every record is decoded, checked and re-encoded.
 */
const MAX_DELAYED_RECORDS = 100_000;

/**
 * The result of the check: a failure, a buffer to store instead of the batch, or undefined to store the batch
 * unchanged.
 */
type Verdict = Buffer | KafkaFailure | undefined;

/** Whether the topic is, or once was, the one for delayed messages. */
export function isIntake(topic: Topic, { services }: RequestContext): boolean {
  return topic.name === services.later.intake || intakeRefusal(topic) !== undefined;
}

/** Returns `undefined` synchronously for ordinary topics. */
export function checkDelayed(batch: Buffer, shard: Shard, context: RequestContext): Verdict | Promise<Verdict> {
  const { topic } = shard;
  const { later } = context.services;
  if (topic.name === later.intake) return checkAll(batch, shard, later, context);
  if (intakeRefusal(topic) === undefined) return undefined;
  return failure('INVALID_TOPIC_EXCEPTION', `${topic.name} is for delayed messages, and later.topic does not name it`);
}

async function checkAll(
  batch: Buffer,
  shard: Shard,
  later: DelayedDelivery,
  context: RequestContext,
): Promise<Verdict> {
  // Java's producer splits the batch after this error
  if (readHeader(batch).recordCount > MAX_DELAYED_RECORDS)
    return failure('MESSAGE_TOO_LARGE', `a batch of delayed messages may have at most ${MAX_DELAYED_RECORDS} records`);
  try {
    await later.openIntake(shard.topic);
    const records = await largeBatchLimiter.run(() =>
      new RecordReader({ chunks: [batch], aborted: [] }, Number.NEGATIVE_INFINITY).takeAll(context.pace),
    );
    const byTarget = await requestsIn(records, context);
    for (const [name, requests] of byTarget) {
      const topic = await targetOf(name, context);
      if (isFailure(topic)) return topic;
      await context.pace.map(requests, ({ record, when }) => later.check({ topic, record, when }));
      await context.services.schemas.check(
        topic,
        requests.map(({ record }) => record),
        context.principal,
      );
    }
    const stamped = await withAuthor(batch, records, context.principal, context.pace);
    return Buffer.from(stamped.buffer, stamped.byteOffset, stamped.length);
  } catch (error) {
    if (isStorageError(error, 'BATCH_INVALID')) return invalidBatch(batch, error.message);
    if (isStorageError(error) && error.retryable) shard.expectAgain(batch);
    const failed = failureOf(error, context.logger);
    return failed.error === 'INVALID_REQUEST' ? failure('INVALID_RECORD', failed.message) : failed;
  }
}

async function requestsIn(
  records: readonly StoredRecord[],
  { pace }: RequestContext,
): Promise<ReadonlyMap<string, readonly IntakeRequest[]>> {
  return Map.groupBy(await pace.map(records, parseIntakeRequest), ({ to }) => to);
}

/**
 * Auto-creates the target topic, because no client requests its Metadata. An unknown target is reported as
 * INVALID_RECORD. Otherwise clients would keep looking up the intake topic.
 */
async function targetOf(name: string, context: RequestContext): Promise<Topic | KafkaFailure> {
  const { services, principal } = context;
  const found = topicFor(context, 'write', { name, topicId: ZERO_UUID });
  if (!isFailure(found) || found.error !== 'UNKNOWN_TOPIC_OR_PARTITION') return found;
  const unknown = failure('INVALID_RECORD', `the topic ${name} in the header robust.to does not exist`);
  if (!services.authorizer.authorize(principal, 'create', { type: 'topic', name })) return unknown;
  if (collidingTopic(name, context) !== undefined) return unknown;
  return autoCreate(name, context).catch((error: unknown) => {
    if (isStorageError(error, 'TOPIC_UNKNOWN', 'TOPIC_INVALID')) return unknown;
    throw error;
  });
}
