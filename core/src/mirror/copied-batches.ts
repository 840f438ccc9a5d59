/** Pure functions on the batches of a source. */
import { checkBatch } from '../batch/check.ts';
import { type BatchHeader, isControl, nextOffset } from '../batch/header.ts';
import { endingOf, transactionOf } from '../batch/transactions/control-batch.ts';
import type { EpochStart } from '../chain/chain.ts';
import { checkOffset } from '../guard/arguments.ts';
import { StorageError } from '../runtime/errors.ts';
import type { CopyDate } from './ages.ts';

/** More than the copies in flight can span. If they do, the source's epoch is unknown after a crash. */
const MAX_EPOCHS = 32;

export interface CopiedBatch extends CopyDate {
  readonly header: BatchHeader;
  readonly bytes: Uint8Array;
  readonly isAbort: boolean;
}

/** @throws BATCH_INVALID, BATCH_TOO_LARGE, INVALID_ARGUMENT */
export function checkCopies(
  batches: readonly Uint8Array[],
  maxBytes: number,
  dateOf: (header: BatchHeader) => CopyDate,
): CopiedBatch[] {
  let next = 0;
  return batches.map((bytes) => {
    const header = checkBatch(bytes);
    const invalid = (code: 'BATCH_INVALID' | 'BATCH_TOO_LARGE', what: string): StorageError =>
      new StorageError(code, `the batch at offset ${header.baseOffset} ${what}`);
    if (header.bytes !== bytes.length) throw invalid('BATCH_INVALID', 'is followed by other bytes');
    if (header.baseOffset < next) throw invalid('BATCH_INVALID', 'is out of order');
    if (header.bytes > maxBytes)
      throw invalid('BATCH_TOO_LARGE', `has ${header.bytes} bytes, but the topic's engines accept ${maxBytes}`);
    next = nextOffset(header);
    checkOffset(next, 'The end of a batch');
    // a marker that cannot be decoded must fail before it is stored
    if (isControl(header)) transactionOf(bytes, 0);
    return { header, bytes, isAbort: isControl(header) && endingOf(bytes, 0) === 'abort', ...dateOf(header) };
  });
}

/** Whether the batches have a record at every offset from `base` to `end`, as an append requires. */
export function isDense(batches: readonly CopiedBatch[], base: number, end: number): boolean {
  const records = batches.reduce((sum, { header }) => sum + header.recordCount, 0);
  return batches[0]?.header.baseOffset === base && records === end - base;
}

/** Splits batches into at least one piece. A batch above `maxBytes` is a piece of its own. */
export function piecesOf(batches: readonly CopiedBatch[], maxBytes: number, maxAborts: number): CopiedBatch[][] {
  const pieces: CopiedBatch[][] = [[]];
  let bytes = 0;
  let aborts = 0;
  for (const batch of batches) {
    if (bytes > 0 && (bytes + batch.bytes.length > maxBytes || aborts >= maxAborts || batch.startsSegment)) {
      pieces.push([]);
      bytes = 0;
      aborts = 0;
    }
    pieces.at(-1)?.push(batch);
    bytes += batch.bytes.length;
    if (batch.isAbort) aborts++;
  }
  return pieces;
}

/** The source's epochs once these batches follow a log that ends at `end`. Made-up markers have no epoch. */
export function epochsWith(known: readonly EpochStart[], end: number, batches: readonly CopiedBatch[]): EpochStart[] {
  const epochs = known.filter(({ base }) => base < end);
  for (const { header } of batches)
    if (header.leaderEpoch >= 0 && header.leaderEpoch !== epochs.at(-1)?.epoch)
      epochs.push({ epoch: header.leaderEpoch, base: Math.max(end, header.baseOffset) });
  return epochs.slice(-MAX_EPOCHS);
}
