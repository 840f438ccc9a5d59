/** Rebuilds batches that cannot be stored as they are. Consumers read the same records from the result. */
import { StorageError } from '../runtime/errors.ts';
import { checkBatch, crcOf, writeCrc } from './check.ts';
import { compressAsync } from './codec/async.ts';
import { MAX_DECOMPRESSED_BYTES } from './codec/codec.ts';
import { DecodeYielder } from './codec/decode-yielder.ts';
import { toSafeInteger } from './fields.ts';
import { BATCH_HEADER_BYTES, codecOf, isLogAppendTime, readHeader, viewOf, writeHeader } from './header.ts';
import { MAX_RECORDS } from './limits.ts';
import { RecordCursor } from './records-cursor.ts';
import type { BatchFields } from './records-encode.ts';
import { sizeOfInt32, sizeOfInt64, VarintReader, writeInt32, writeInt64 } from './varint.ts';

const CODEC_AND_TIMESTAMP_TYPE = 0x0f;
const DELETE_HORIZON = 0x40;
/** A record's length, attributes and two deltas. */
const MAX_PREFIX_BYTES = 21;

export interface UnpackedRecord {
  readonly offset: number;
  readonly timestamp: bigint;
  /** The key, the value and the headers, encoded as in a batch. */
  readonly content: Uint8Array;
}

/**
 * Engines and Meta need safe integers in a batch's header. Larger timestamps are moved into the records' deltas, which
 * have 64 bits. Any other batch is only checked.
 * @throws BATCH_INVALID
 */
export function withSafeTimestamps(batch: Uint8Array): Uint8Array | Promise<Uint8Array> {
  const header = readHeader(batch);
  const hasSafeBase = Number.isSafeInteger(header.baseTimestamp);
  const isSafe = hasSafeBase && Number.isSafeInteger(header.maxTimestamp);
  if (isSafe || crcOf(batch, 0, batch.length) !== header.crc) {
    checkBatch(batch);
    return batch;
  }
  const fields = {
    ...header,
    maxTimestamp: toSafeInteger(header.maxTimestamp),
    ...(!hasSafeBase && { baseTimestamp: 0, attributes: header.attributes & ~DELETE_HORIZON }),
  };
  const patched = Buffer.from(batch);
  writeHeader(patched, fields);
  return unpack(patched, viewOf(batch).getBigInt64(27)).then((records) => pack(records, fields));
}

/**
 * Splits a batch into batches of at most `maxBytes`, without the offsets below `from`. A record that exceeds the limit
 * gets a batch of its own.
 * @throws BATCH_INVALID
 */
export async function splitBatch(batch: Uint8Array, maxBytes: number, from: number): Promise<Uint8Array[]> {
  const header = readHeader(batch);
  const pieces: Uint8Array[] = [];
  // the part with the lowest offsets is the last
  const parts = [(await unpack(batch, BigInt(header.baseTimestamp))).filter(({ offset }) => offset >= from)];
  for (let records = parts.pop(); records?.[0] !== undefined; records = parts.pop()) {
    const baseOffset = records[0].offset;
    const piece = await pack(records, {
      ...header,
      baseOffset,
      lastOffsetDelta: (records.at(-1)?.offset ?? baseOffset) - baseOffset,
      baseSequence: header.baseSequence < 0 ? -1 : (header.baseSequence + baseOffset - header.baseOffset) % 2 ** 31,
      maxTimestamp: isLogAppendTime(header) ? header.maxTimestamp : maxTimestampOf(records),
    });
    if (piece.length <= maxBytes || records.length === 1) pieces.push(piece);
    else parts.push(records.slice(records.length >> 1), records.slice(0, records.length >> 1));
  }
  return pieces;
}

/** The same records as a producer without an id would send them: consecutive, and outside any transaction. */
export async function withoutProducer(batch: Uint8Array): Promise<Uint8Array> {
  const header = readHeader(batch);
  const records = await unpack(batch, BigInt(header.baseTimestamp));
  return pack(
    records.map((record, offset) => ({ ...record, offset })),
    {
      ...header,
      attributes: header.attributes & CODEC_AND_TIMESTAMP_TYPE,
      baseOffset: 0,
      lastOffsetDelta: records.length - 1,
      producerId: -1,
      producerEpoch: -1,
      baseSequence: -1,
    },
  );
}

export async function pack(
  records: readonly UnpackedRecord[],
  fields: Omit<BatchFields, 'recordCount'>,
): Promise<Uint8Array> {
  const plain = Buffer.allocUnsafe(records.reduce((sum, { content }) => sum + MAX_PREFIX_BYTES + content.length, 0));
  const base = BigInt(fields.baseTimestamp);
  const yielder = new DecodeYielder();
  let at = 0;
  for (const { offset, timestamp, content } of records) {
    const [timestampDelta, offsetDelta] = [BigInt.asIntN(64, timestamp - base), offset - fields.baseOffset];
    at = writeInt32(plain, at, 1 + sizeOfInt64(timestampDelta) + sizeOfInt32(offsetDelta) + content.length);
    plain[at] = 0;
    at = writeInt32(plain, writeInt64(plain, at + 1, timestampDelta), offsetDelta);
    plain.set(content, at);
    at += content.length;
    const turn = yielder.after(content.length);
    if (turn !== undefined) await turn;
  }
  const stored = await compressAsync(at === 0 ? 'none' : (codecOf(fields) ?? 'none'), plain.subarray(0, at));
  const batch = Buffer.allocUnsafe(BATCH_HEADER_BYTES + stored.length);
  batch.set(stored, BATCH_HEADER_BYTES);
  writeHeader(batch, { ...fields, recordCount: records.length, bytes: batch.length, crc: 0 });
  writeCrc(batch);
  return batch;
}

export function maxTimestampOf(records: readonly UnpackedRecord[]): number {
  return toSafeInteger(records.reduce((max, { timestamp }) => Math.max(max, Number(timestamp)), -1));
}

async function unpack(batch: Uint8Array, baseTimestamp: bigint): Promise<UnpackedRecord[]> {
  const invalid = (what: string): StorageError => new StorageError('BATCH_INVALID', what);
  if (readHeader(batch).recordCount > MAX_RECORDS) throw invalid(`more than ${MAX_RECORDS} records in a batch`);
  const cursor = await RecordCursor.open(batch, 0, MAX_DECOMPRESSED_BYTES);
  const reader = new VarintReader(cursor.bytes, 0, cursor.bytes.length, invalid);
  const yielder = new DecodeYielder();
  const records: UnpackedRecord[] = [];
  while (cursor.next()) {
    reader.at = cursor.attributesAt + 1;
    const timestamp = BigInt.asIntN(64, baseTimestamp + reader.bigInt64());
    reader.int32();
    records.push({ offset: cursor.offset, timestamp, content: cursor.bytes.subarray(reader.at, cursor.end) });
    const turn = yielder.after(0);
    if (turn !== undefined) await turn;
  }
  return records;
}
