/** Validates the arguments passed to an engine. Each check throws INVALID_ARGUMENT unless it documents another code. */
import { checkShape, MAX_OFFSET } from '../batch/check.ts';
import { int32At, int64At, int64Of } from '../batch/fields.ts';
import { BATCH_HEADER_BYTES, BATCH_LOG_OVERHEAD, BATCH_MAGIC, CODECS } from '../batch/header.ts';
import { MAX_STATE_BYTES } from '../engine.ts';
import { StorageError } from '../runtime/errors.ts';

/** Page size of `list`. */
export const MAX_LIST = 10_000;

const SEGMENT_ID = /^[a-z0-9._-]{1,128}$/;

export function checkSegmentId(id: unknown): asserts id is string {
  // `.` and `..` match the pattern, but are not valid file names
  if (typeof id !== 'string' || !SEGMENT_ID.test(id) || id === '.' || id === '..')
    throw invalid(
      `${JSON.stringify(id)} is not a segment id`,
      'Use 1 to 128 of the characters a-z, 0-9, `.`, `_` and `-`, not `.` or `..`',
    );
}

export function checkPrefix(prefix: unknown): asserts prefix is string {
  if (typeof prefix !== 'string' || (prefix !== '' && !SEGMENT_ID.test(prefix)))
    throw invalid(`${JSON.stringify(prefix)} is not a prefix of a segment id`);
}

export function checkOffset(offset: unknown, what: string): asserts offset is number {
  if (!Number.isSafeInteger(offset) || (offset as number) < 0 || (offset as number) > MAX_OFFSET)
    throw invalid(`${what} is ${String(offset)}, not an offset`, `Offsets are whole numbers from 0 to ${MAX_OFFSET}`);
}

export function checkEpoch(epoch: unknown): asserts epoch is number {
  // a batch header has 31 bits for the epoch
  if (!Number.isInteger(epoch) || (epoch as number) < 0 || (epoch as number) > 0x7fffffff)
    throw invalid(`${String(epoch)} is not an epoch`, 'Epochs are whole numbers from 0 to 2147483647');
}

export function checkState(state: unknown): asserts state is Uint8Array {
  if (!(state instanceof Uint8Array)) throw invalid('The state of a segment must be a Uint8Array');
  if (state.length > MAX_STATE_BYTES)
    throw invalid(`The state has ${state.length} bytes, the limit is ${MAX_STATE_BYTES}`);
}

export function checkCount(value: unknown, what: string, max: number): asserts value is number {
  if (!Number.isSafeInteger(value) || (value as number) < 1 || (value as number) > max)
    throw invalid(`${what} is ${String(value)}, not a whole number from 1 to ${max}`);
}

/**
 * Checks one batch of an append: it is complete, has consecutive offsets from `base`, and fits the engine's size limit.
 * Allocates nothing on success.
 * @returns one past its last offset.
 * @throws BATCH_INVALID, BATCH_TOO_LARGE
 */
export function checkAppendedBatch(batch: Uint8Array, base: number, maxBatchBytes: number): number {
  if (!(batch instanceof Uint8Array)) throw invalid('A batch must be a Uint8Array');
  if (batch.length > maxBatchBytes)
    throw new StorageError(
      'BATCH_TOO_LARGE',
      `A batch has ${batch.length} bytes, but the engine accepts at most ${maxBatchBytes}`,
    );
  if (
    batch.length < BATCH_HEADER_BYTES ||
    batch[16] !== BATCH_MAGIC ||
    int32At(batch, 8) + BATCH_LOG_OVERHEAD !== batch.length ||
    ((batch[22] ?? 0) & 7) >= CODECS.length ||
    !isSafeAt(batch, 27) ||
    !isSafeAt(batch, 35) ||
    !isSafeAt(batch, 43)
  ) {
    const header = checkShape(batch);
    throw new StorageError(
      'BATCH_INVALID',
      `A buffer of ${batch.length} bytes holds a batch of ${header.bytes}; each buffer must hold exactly one batch`,
    );
  }
  const lastOffsetDelta = int32At(batch, 23);
  if (lastOffsetDelta < 0 || int32At(batch, 57) !== lastOffsetDelta + 1)
    throw new StorageError(
      'BATCH_INVALID',
      `${int32At(batch, 57)} records but a last offset delta of ${lastOffsetDelta}: appended batches are dense`,
    );
  const found = int64At(batch, 0);
  if (found !== base)
    throw new StorageError('BATCH_INVALID', `A batch has offset ${found}, but ${base} is next: offsets are dense`);
  return base + lastOffsetDelta + 1;
}

function isSafeAt(batch: Uint8Array, at: number): boolean {
  return Math.abs(int64Of(int32At(batch, at), int32At(batch, at + 4))) <= Number.MAX_SAFE_INTEGER;
}

export function invalid(message: string, hint?: string): StorageError {
  return new StorageError('INVALID_ARGUMENT', message, hint === undefined ? {} : { hint });
}
