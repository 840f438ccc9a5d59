import { isStorageError, type Logger, type StorageCode } from '@robustmq/core';
import { isShardLimitError } from '@robustmq/core/internal/topics';
import { ERRORS, type ErrorName } from './error-codes.ts';

/**
 * Maps storage errors to Kafka errors. Transient errors map to codes that kafkajs, librdkafka and the Java client all
 * retry. Errors with an unknown outcome map to codes after which an idempotent producer resends the same sequence and
 * is deduplicated. Consumers retry fewer codes: see {@link fetchFailure}.
 */
export const STORAGE_TO_KAFKA: { readonly [C in StorageCode]: ErrorName } = {
  INVALID_ARGUMENT: 'INVALID_REQUEST',
  NOT_SUPPORTED: 'INVALID_REQUEST',
  BATCH_INVALID: 'CORRUPT_MESSAGE',
  BATCH_TOO_LARGE: 'MESSAGE_TOO_LARGE',
  KEY_MISSING: 'INVALID_RECORD',
  SCHEMA_MISMATCH: 'INVALID_RECORD',
  PRIORITY_MISMATCH: 'INVALID_RECORD',
  TOPIC_MIRRORED: 'POLICY_VIOLATION',
  TOPIC_PROTECTED: 'POLICY_VIOLATION',
  QUEUE_FULL: 'POLICY_VIOLATION',
  OFFSET_MISMATCH: 'UNKNOWN_SERVER_ERROR',
  OFFSET_TRIMMED: 'OFFSET_OUT_OF_RANGE',
  OFFSET_BEYOND_END: 'OFFSET_OUT_OF_RANGE',
  SEGMENT_EXISTS: 'UNKNOWN_SERVER_ERROR',
  SEGMENT_SEALED: 'UNKNOWN_SERVER_ERROR',
  SEGMENT_NOT_SEALED: 'UNKNOWN_SERVER_ERROR',
  SEGMENT_UNKNOWN: 'KAFKA_STORAGE_ERROR',
  SEGMENT_LOST: 'KAFKA_STORAGE_ERROR',
  SEGMENT_MUST_ROLL: 'NOT_ENOUGH_REPLICAS',
  CORRUPT: 'KAFKA_STORAGE_ERROR',
  DISK_FULL: 'KAFKA_STORAGE_ERROR',
  BACKPRESSURE: 'NOT_ENOUGH_REPLICAS',
  FENCED: 'NOT_LEADER_OR_FOLLOWER',
  WRITER_FAILED: 'REQUEST_TIMED_OUT',
  IO_ERROR: 'KAFKA_STORAGE_ERROR',
  TIMEOUT: 'REQUEST_TIMED_OUT',
  ABORTED: 'REQUEST_TIMED_OUT',
  CLOSED: 'NOT_LEADER_OR_FOLLOWER',
  DIRECTORY_LOCKED: 'KAFKA_STORAGE_ERROR',
  FORMAT_TOO_NEW: 'KAFKA_STORAGE_ERROR',
  INSTANCE_CHANGED: 'KAFKA_STORAGE_ERROR',
  NOT_OWNER: 'NOT_LEADER_OR_FOLLOWER',
  NODE_DOWN: 'LEADER_NOT_AVAILABLE',
  TOPIC_UNKNOWN: 'UNKNOWN_TOPIC_OR_PARTITION',
  TOPIC_EXISTS: 'TOPIC_ALREADY_EXISTS',
  TOPIC_INVALID: 'INVALID_TOPIC_EXCEPTION',
  SHARD_UNKNOWN: 'UNKNOWN_TOPIC_OR_PARTITION',
  ENGINE_UNKNOWN: 'INVALID_CONFIG',
  WEAKER_DURABILITY: 'INVALID_CONFIG',
  SEQUENCE_GAP: 'OUT_OF_ORDER_SEQUENCE_NUMBER',
  PRODUCER_FENCED: 'INVALID_PRODUCER_EPOCH',
  TRANSACTION_STATE: 'INVALID_TXN_STATE',
  META_GUARD_FAILED: 'REQUEST_TIMED_OUT',
  META_LIMIT: 'INVALID_REQUEST',
  META_COMPACTED: 'REQUEST_TIMED_OUT',
  META_UNAVAILABLE: 'REQUEST_TIMED_OUT',
  STORE_UNAVAILABLE: 'REQUEST_TIMED_OUT',
  STORE_DENIED: 'KAFKA_STORAGE_ERROR',
  STORE_MISCONFIGURED: 'KAFKA_STORAGE_ERROR',
};

export interface KafkaFailure {
  readonly error: ErrorName;
  readonly code: number;
  readonly message: string;
}

/** Messages may quote client input, and a protocol string holds at most 32,767 bytes. */
const MAX_MESSAGE_LENGTH = 1000;

export function failure(error: ErrorName, message: string): KafkaFailure {
  return { error, code: ERRORS[error], message: message.slice(0, MAX_MESSAGE_LENGTH) };
}

/**
 * Maps a storage error to a Kafka failure. Any other error is a bug, which is logged and reported as
 * UNKNOWN_SERVER_ERROR.
 */
export function failureOf(error: unknown, logger: Logger): KafkaFailure {
  if (isStorageError(error)) {
    const hint = error.hint === undefined ? '' : `. ${error.hint}`;
    const name = isShardLimitError(error) ? 'POLICY_VIOLATION' : STORAGE_TO_KAFKA[error.code];
    return failure(name, `${error.code}: ${error.message}${hint}`);
  }
  logger.error({ err: error }, 'unexpected error in a Kafka request');
  return failure('UNKNOWN_SERVER_ERROR', 'internal error, see the log of the server');
}

/**
 * Like {@link failureOf}, but does not report REQUEST_TIMED_OUT for a batch that was certainly not stored. librdkafka
 * before 2.3 counts such a batch as stored, and ends with a fatal error when the next one is refused as out of order
 * (https://github.com/confluentinc/librdkafka/pull/4438).
 */
export function appendFailureOf(error: unknown, logger: Logger): KafkaFailure {
  const failed = failureOf(error, logger);
  const isNotStored = isStorageError(error) && error.outcome === 'none';
  return isNotStored && failed.error === 'REQUEST_TIMED_OUT' ? failure('NOT_ENOUGH_REPLICAS', failed.message) : failed;
}

/**
 * Whether a store has not answered. Such errors are kept out of responses that also serve other stores, because clients
 * such as kafkajs discard the whole response if one partition has an error.
 */
export function isStoreDown(error: unknown): boolean {
  return isStorageError(error, 'STORE_UNAVAILABLE', 'TIMEOUT');
}

/** Producers retry these, but in a Fetch response they make the Java consumer throw from `poll()`. */
const UNKNOWN_TO_CONSUMERS: readonly ErrorName[] = ['LEADER_NOT_AVAILABLE', 'REQUEST_TIMED_OUT', 'NOT_ENOUGH_REPLICAS'];

/** Converts a failure to one that clients of this Fetch version handle. */
export function fetchFailure(failed: KafkaFailure, version: number): KafkaFailure {
  const isUnknown =
    UNKNOWN_TO_CONSUMERS.includes(failed.error) || (failed.error === 'KAFKA_STORAGE_ERROR' && version < 6);
  return isUnknown ? failure('NOT_LEADER_OR_FOLLOWER', failed.message) : failed;
}

/** Converts a failure to one that clients of this Produce version handle. */
export function produceFailure(failed: KafkaFailure, version: number): KafkaFailure {
  return failed.error === 'KAFKA_STORAGE_ERROR' && version < 4
    ? failure('NOT_LEADER_OR_FOLLOWER', failed.message)
    : failed;
}
