/** Checks that every reader can decode a batch from a client. An undecodable batch would block a reader permanently. */

import type { Pace } from '../runtime/async/pace.ts';
import { StorageError } from '../runtime/errors.ts';
import { peekShape } from './check.ts';
import { decompressAsync } from './codec/async.ts';
import { decompress, MAX_DECOMPRESSED_BYTES } from './codec/codec.ts';
import { decompressLz4, decompressLz4Async } from './codec/lz4.ts';
import { decompressTransiently } from './codec/transient.ts';
import { BATCH_HEADER_BYTES, type Codec, codecOf, readHeader } from './header.ts';
import { MAX_HEADERS_IN_BATCH, MAX_HEADERS_IN_RECORD, MAX_RECORDS } from './limits.ts';
import { RecordCursor } from './records-cursor.ts';
import { type RecordTimes, skimRecords } from './skim-records.ts';

export interface ValidRecords extends RecordTimes {
  /** Positioned after the last record. Rewind it to read the records again without decompressing them. */
  readonly cursor: RecordCursor;
}

interface ValidationState extends ValidRecords {
  headers: number;
}

/** The number of records read between checks of the clock. */
const RECORDS_PER_STEP = 8192;

const peeked: RecordTimes = { min: 0, max: 0 };

/**
 * Decodes each record of the one batch.
 * @throws BATCH_INVALID, also when the records take more than `maxDecompressedBytes`, or there are too many records or
 * headers
 */
export function validateRecords(batch: Uint8Array, maxDecompressedBytes: number): ValidRecords {
  return validateAll(new RecordCursor(batch, 0, maxDecompressedBytes, decompressStrictly));
}

/**
 * Like `validateRecords`, but faster, because it does not keep the decompressed records. The next call may overwrite
 * the result.
 */
export function peekRecordTimes(batch: Uint8Array, maxDecompressedBytes: number): Readonly<RecordTimes> {
  const header = peekShape(batch);
  const isPlain = codecOf(header) === 'none' && header.recordCount <= MAX_RECORDS;
  if (isPlain && header.bytes === batch.length && skimRecords(batch, BATCH_HEADER_BYTES, header, peeked)) return peeked;
  const cursor = new RecordCursor(batch, 0, maxDecompressedBytes, decompressTransiently);
  if (header.recordCount <= MAX_RECORDS && skimRecords(cursor.bytes, 0, cursor.header, peeked)) return peeked;
  const { min, max } = validateAll(cursor);
  return { min, max };
}

/** Like `validateRecords`, for a batch of any size. Works in steps, and runs slow codecs on other threads. */
export async function validateRecordsAsync(batch: Uint8Array, pace: Pace): Promise<ValidRecords> {
  const codec = codecOf(readHeader(batch)) ?? 'none';
  const stored = batch.subarray(BATCH_HEADER_BYTES);
  const plain = await (codec === 'lz4'
    ? decompressLz4Async(stored, MAX_DECOMPRESSED_BYTES, true)
    : decompressAsync(codec, stored, MAX_DECOMPRESSED_BYTES));
  const cursor = new RecordCursor(batch, 0, MAX_DECOMPRESSED_BYTES, () => plain);
  const times = initialState(cursor);
  do await pace.turn();
  while (validateNextRecords(times));
  return times;
}

function decompressStrictly(codec: Codec, stored: Uint8Array, maxBytes: number): Uint8Array {
  return codec === 'lz4' ? decompressLz4(stored, maxBytes, true) : decompress(codec, stored, maxBytes);
}

function validateAll(cursor: RecordCursor): ValidRecords {
  const times = initialState(cursor);
  while (validateNextRecords(times));
  return times;
}

function initialState(cursor: RecordCursor): ValidationState {
  if (cursor.header.recordCount > MAX_RECORDS) throw tooMany('records in a batch', MAX_RECORDS);
  return { min: Number.POSITIVE_INFINITY, max: Number.NEGATIVE_INFINITY, cursor, headers: 0 };
}

/** @returns whether there may be more */
function validateNextRecords(times: ValidationState): boolean {
  const { cursor } = times;
  for (let left = RECORDS_PER_STEP; left > 0; left--) {
    if (!cursor.next()) return false;
    const { timestamp, headerCount } = cursor;
    times.headers += headerCount;
    if (headerCount > MAX_HEADERS_IN_RECORD) throw tooMany('headers in a record', MAX_HEADERS_IN_RECORD);
    if (times.headers > MAX_HEADERS_IN_BATCH) throw tooMany('headers in a batch', MAX_HEADERS_IN_BATCH);
    if (timestamp < times.min) times.min = timestamp;
    if (timestamp > times.max) times.max = timestamp;
  }
  return true;
}

function tooMany(what: string, limit: number): StorageError {
  return new StorageError('BATCH_INVALID', `more than ${limit} ${what}`, {
    hint: 'Send smaller batches, or fewer headers',
  });
}
