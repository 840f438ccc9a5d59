import { isStorageError } from '@robustmq/core';
import { checkBatch } from '@robustmq/core/internal/batch';
import { failure, type KafkaFailure } from '../storage-errors.ts';

/** Distinguishes corruption in transit, which clients retry, from an invalid batch, which they do not. */
export function invalidBatch(batch: Buffer, why: string): KafkaFailure {
  return checkCorruption(batch) ?? failure('INVALID_RECORD', why);
}

export function checkCorruption(batch: Buffer): KafkaFailure | undefined {
  try {
    checkBatch(batch);
    return undefined;
  } catch (error) {
    if (!isStorageError(error)) throw error;
    return failure('CORRUPT_MESSAGE', `${error.code}: ${error.message}`);
  }
}
