import { checkShape, crcOf } from '../batch/check.ts';
import { int32At, int64At, uint32At } from '../batch/fields.ts';
import { BATCH_HEADER_BYTES } from '../batch/header.ts';
import { isStorageError, StorageError } from '../runtime/errors.ts';

export interface ReadExpectation {
  readonly segment: string;
  readonly base: number;
  readonly from: number;
  readonly committed: number;
  /** True if the segment was written by appends, so its offsets can't have gaps. False if unknown. */
  readonly dense: boolean;
}

export interface ReadVerdict {
  /** One past the last offset; `undefined` without a batch. */
  readonly next: number | undefined;
  /** The number of valid bytes. Less than the whole read if a batch has a wrong CRC. */
  readonly bytes: number;
}

/**
 * Verifies an engine's read before it is returned: whole batches with valid CRCs, increasing offsets, a first batch
 * that covers `from`, and nothing at or past `committed`. The batches before a wrong CRC are accepted; the next read
 * starts at the damaged batch and reports the error.
 * @throws CORRUPT, with the segment and the position
 */
export function verifyRead(bytes: Uint8Array, expected: ReadExpectation): ReadVerdict {
  let next: number | undefined;
  let at = 0;
  while (at < bytes.length) {
    const size = batchSize(bytes, at, expected, next);
    if (size === undefined) break;
    const base = int64At(bytes, at);
    const end = base + int32At(bytes, at + 23) + 1;
    if (!Number.isSafeInteger(base) || base < expected.base || end > expected.committed)
      throw corrupt(
        `a batch of offsets ${base} to ${end} outside of ${expected.base} to ${expected.committed}`,
        expected,
        at,
        next,
      );
    if (next === undefined ? end <= expected.from : base < next)
      throw corrupt(
        `a batch of offsets ${base} to ${end} where ${next ?? expected.from} was expected`,
        expected,
        at,
        next,
      );
    if (expected.dense && (next === undefined ? base > expected.from : base !== next))
      throw corrupt(`a batch of offset ${base} where ${next ?? expected.from} was appended`, expected, at, next);
    next = end;
    at += size;
  }
  return { next, bytes: at };
}

/** Returns undefined for a wrong CRC that follows valid batches. */
function batchSize(
  bytes: Uint8Array,
  at: number,
  expected: ReadExpectation,
  next: number | undefined,
): number | undefined {
  let size: number;
  try {
    size = bytes.length - at < BATCH_HEADER_BYTES ? 0 : checkShape(bytes, at).bytes;
  } catch (error) {
    throw corrupt(isStorageError(error) ? error.message : 'no batch', expected, at, next, error);
  }
  if (size === 0) throw corrupt(`${bytes.length - at} bytes that are not a whole batch`, expected, at, next);
  const stored = uint32At(bytes, at + 17);
  const actual = crcOf(bytes, at, size);
  if (actual !== stored && next !== undefined) return undefined;
  if (actual !== stored)
    throw corrupt(`CRC is 0x${actual.toString(16)}, the batch says 0x${stored.toString(16)}`, expected, at, next);
  return size;
}

function corrupt(
  what: string,
  expected: ReadExpectation,
  at: number,
  next: number | undefined,
  cause?: unknown,
): StorageError {
  return new StorageError('CORRUPT', `Stored data is damaged: ${what}`, {
    where: `segment ${expected.segment}, offset ${next ?? expected.from}, byte ${at} of a read from ${expected.from}`,
    hint: 'Restore the segment from a copy, or give the damaged range up with `topic recover --accept-loss`',
    cause,
  });
}
