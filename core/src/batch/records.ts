/**
 * The records inside a batch. `encodeBatch` writes a whole batch. `decodeRecords` reads one into objects whose bytes
 * are views of the batch or its decompressed data. {@link RecordCursor} iterates over a batch without creating an
 * object per record.
 */
import { MAX_DECOMPRESSED_BYTES } from './codec/codec.ts';
import type { RecordHeader } from './record-types.ts';
import { RecordCursor } from './records-cursor.ts';

export { RecordCursor } from './records-cursor.ts';
export { type BatchFields, type EncodeOptions, encodeBatch, encodeBatchPaced, packBatch } from './records-encode.ts';

export interface StoredRecord {
  readonly offset: number;
  /** The client's timestamp, or the batch's if it uses log append time. Limited to the safe integers. */
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
}

export interface DecodeOptions {
  /** The maximum decompressed size of the records, 64 MiB by default. */
  readonly maxDecompressedBytes?: number;
}

/**
 * Decodes all records of the batch at `at`. The CRC is not verified, since that was done when the batch was received.
 * @throws BATCH_INVALID unless the data is a well-formed batch with exactly the declared number of records.
 */
export function decodeRecords(batch: Uint8Array, options: DecodeOptions = {}, at = 0): StoredRecord[] {
  return recordsOf(new RecordCursor(batch, at, options.maxDecompressedBytes ?? MAX_DECOMPRESSED_BYTES));
}

/**
 * Like `decodeRecords`, for large batches: decompressing gzip and zstd does not block the event loop.
 * @throws BATCH_INVALID
 */
export async function decodeRecordsAsync(
  batch: Uint8Array,
  options: DecodeOptions = {},
  at = 0,
): Promise<StoredRecord[]> {
  return recordsOf(await RecordCursor.open(batch, at, options.maxDecompressedBytes ?? MAX_DECOMPRESSED_BYTES));
}

/** The first record, in offset order, whose timestamp is `timestamp` or later. @throws BATCH_INVALID */
export function firstRecordAtOrAfter(
  batch: Uint8Array,
  timestamp: number,
  options: DecodeOptions = {},
): { readonly offset: number; readonly timestamp: number } | undefined {
  const cursor = new RecordCursor(batch, 0, options.maxDecompressedBytes ?? MAX_DECOMPRESSED_BYTES);
  while (cursor.next())
    if (cursor.timestamp >= timestamp) return { offset: cursor.offset, timestamp: cursor.timestamp };
  return undefined;
}

function recordsOf(cursor: RecordCursor): StoredRecord[] {
  const records: StoredRecord[] = [];
  while (cursor.next()) {
    const { offset, timestamp, key, value } = cursor;
    records.push({ offset, timestamp, key, value, headers: cursor.headers() });
  }
  return records;
}
