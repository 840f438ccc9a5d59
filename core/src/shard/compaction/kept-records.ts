import { writeCrc } from '../../batch/check.ts';
import { compressAsync } from '../../batch/codec/async.ts';
import {
  BATCH_HEADER_BYTES,
  BATCH_LOG_OVERHEAD,
  type BatchHeader,
  codecOf,
  isLogAppendTime,
  viewOf,
} from '../../batch/header.ts';
import { RecordCursor } from '../../batch/records-cursor.ts';
import { encodeBatch } from '../../batch/records-encode.ts';
import { sizeOfInt32, sizeOfInt64, VarintReader, writeInt32, writeInt64 } from '../../batch/varint.ts';
import { EXPIRY_HEADERS } from '../../broker/expiry.ts';
import type { Pace } from '../../runtime/async/pace.ts';

/** The most that a record can grow when its timestamp delta and length are rewritten. */
const MAX_GROWTH_BYTES = 10;

/** The records of one batch that compaction keeps, in encoded form. */
export class KeptRecords {
  hasTombstones: boolean = false;
  /** True if some tombstones are new replacements for expired records. */
  hasExpired: boolean = false;
  maxTimestamp: number = Number.NEGATIVE_INFINITY;
  #minTimestamp = Number.POSITIVE_INFINITY;
  count = 0;
  /** One buffer for all records, since a batch may have millions. */
  #bytes: Uint8Array;
  #length = 0;

  constructor(expectedBytes: number) {
    this.#bytes = Buffer.allocUnsafe(expectedBytes);
  }

  add(cursor: RecordCursor): void {
    this.#push(cursor.bytes.subarray(cursor.start, cursor.end), cursor.timestamp);
    if (cursor.hasKey && cursor.isTombstone) this.hasTombstones = true;
  }

  /**
   * Adds a tombstone in place of an expired record. It carries the expiry time, so readers that honour expiry do not
   * deliver it.
   */
  addExpired(cursor: RecordCursor, key: Uint8Array, expiredAt: number): void {
    const { timestamp, offset, header, bytes, attributesAt, offsetDeltaAt } = cursor;
    const headers = [{ key: EXPIRY_HEADERS.at, value: Buffer.from(String(Math.floor(expiredAt))) }];
    const tombstone = new RecordCursor(encodeBatch([{ timestamp: 0, key, value: null, headers }]));
    tombstone.next();
    const delta = Buffer.allocUnsafe(sizeOfInt32(offset - header.baseOffset));
    writeInt32(delta, 0, offset - header.baseOffset);
    // the encoded tombstone's offset delta is 0, which takes one byte
    const rest = Buffer.concat([delta, tombstone.bytes.subarray(tombstone.offsetDeltaAt + 1)]);
    const head = bytes.subarray(attributesAt, offsetDeltaAt);
    const length = Buffer.allocUnsafe(sizeOfInt32(head.length + rest.length));
    writeInt32(length, 0, head.length + rest.length);
    this.#push(Buffer.concat([length, head, rest]), timestamp);
    this.hasTombstones = true;
    this.hasExpired = true;
  }

  #push(record: Uint8Array, timestamp: number): void {
    const length = this.#length + record.length;
    if (length > this.#bytes.length) this.#bytes = Buffer.concat([this.plain()], 2 * length);
    this.#bytes.set(record, this.#length);
    this.#length = length;
    this.count++;
    this.maxTimestamp = Math.max(this.maxTimestamp, timestamp);
    this.#minTimestamp = Math.min(this.#minTimestamp, timestamp);
  }

  /** False if a delta might not fit in 64 bits. The timestamps then keep their original encoding. */
  canBeRelativeTo(baseTimestamp: number): boolean {
    return Number.isSafeInteger(baseTimestamp) && this.#minTimestamp > Number.MIN_SAFE_INTEGER;
  }

  plain(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  /** The records with their timestamp deltas counted from `newBase` instead of `oldBase`. */
  async relativeTo(newBase: number, oldBase: number, pace: Pace | undefined): Promise<Uint8Array> {
    const reader = new VarintReader(this.#bytes, 0, this.#length, (what) => new Error(what));
    const plain = Buffer.allocUnsafe(this.#length + this.count * MAX_GROWTH_BYTES);
    const shift = BigInt(oldBase) - BigInt(newBase);
    let at = 0;
    while (reader.at < reader.end) {
      const end = reader.int32() + reader.at;
      const attributes = this.#bytes[reader.at++] ?? 0;
      const delta = BigInt.asIntN(64, reader.bigInt64() + shift);
      const rest = this.#bytes.subarray(reader.at, end);
      at = writeInt32(plain, at, 1 + sizeOfInt64(delta) + rest.length);
      plain[at] = attributes;
      at = writeInt64(plain, at + 1, delta);
      plain.set(rest, at);
      at += rest.length;
      reader.at = end;
      const turn = pace?.step();
      if (turn !== undefined) await turn;
    }
    return plain.subarray(0, at);
  }
}

/** Rebuilds the batch of `oldHeader` with only the kept records, and with a delete horizon if one is given. */
export async function rebuild(
  oldHeader: Uint8Array,
  header: BatchHeader,
  kept: KeptRecords,
  deleteHorizon: number | undefined,
  pace?: Pace,
): Promise<Uint8Array> {
  const codec = codecOf(header) ?? 'none';
  const appendTime = isLogAppendTime(header);
  const plain =
    deleteHorizon === undefined || appendTime
      ? kept.plain()
      : await kept.relativeTo(deleteHorizon, header.baseTimestamp, pace);
  const stored = await compressAsync(codec, plain);
  const batch = Buffer.allocUnsafe(BATCH_HEADER_BYTES + stored.length);
  batch.set(oldHeader);
  batch.set(stored, BATCH_HEADER_BYTES);
  const view = viewOf(batch);
  view.setInt32(8, batch.length - BATCH_LOG_OVERHEAD);
  if (deleteHorizon !== undefined) {
    view.setInt16(21, header.attributes | 0x40);
    view.setBigInt64(27, BigInt(deleteHorizon));
  }
  if (!appendTime && Number.isSafeInteger(kept.maxTimestamp)) view.setBigInt64(35, BigInt(kept.maxTimestamp));
  view.setInt32(57, kept.count);
  writeCrc(batch);
  return batch;
}
