import { StorageError } from '../runtime/errors.ts';
import { checkShape } from './check.ts';
import { decompressAsync } from './codec/async.ts';
import { decompress, MAX_DECOMPRESSED_BYTES } from './codec/codec.ts';
import { toSafeInteger } from './fields.ts';
import { BATCH_HEADER_BYTES, type BatchHeader, type Codec, codecOf, isLogAppendTime } from './header.ts';
import { decodedHeaders } from './limits.ts';
import type { RecordHeader } from './record-types.ts';
import { VarintReader } from './varint.ts';

const NO_HEADERS: readonly RecordHeader[] = [];

/**
 * Iterates over the records of a batch. There is no current record until `next()` has returned true. Each record is
 * fully validated before it is exposed, and the batch's record count and length are validated before `next()` returns
 * false. Allocates nothing per record except the views that are requested.
 *
 *     length varint | attributes int8 | timestampDelta varlong | offsetDelta varint | keyLength varint (-1: null) | key
 *       | valueLength varint (-1: null) | value | headerCount varint
 *       | { keyLength varint | key | valueLength varint (-1: null) | value }*
 */
export class RecordCursor {
  offset = -1;
  timestamp = -1;
  /** Where the current record starts (at its length field) and ends in `bytes`. */
  start = 0;
  end = 0;
  /** The positions in `bytes` of the current record's attributes and offset delta. */
  attributesAt = 0;
  offsetDeltaAt = 0;
  readonly header: BatchHeader;
  readonly #reader: VarintReader;
  #seen = 0;
  #lastDelta = -1;
  #keyAt = 0;
  #keyLength = -1;
  #valueAt = 0;
  #valueLength = -1;
  #headersAt = 0;
  #headerCount = 0;
  /** `bytes` as a Buffer, created on first use to decode header keys. */
  #buffer: Buffer | undefined;
  /** The headers decoded last. The records of a batch tend to have the same header keys. */
  #lastHeaders = NO_HEADERS;

  /** @throws BATCH_INVALID, also when the records are larger than `maxDecompressedBytes`. */
  constructor(
    batch: Uint8Array,
    at = 0,
    maxDecompressedBytes: number = MAX_DECOMPRESSED_BYTES,
    unpack: (codec: Codec, stored: Uint8Array, maxBytes: number) => Uint8Array = decompress,
  ) {
    const header = checkShape(batch, at);
    const stored = batch.subarray(at + BATCH_HEADER_BYTES, at + header.bytes);
    const bytes = unpack(effectiveCodec(header, stored), stored, maxDecompressedBytes);
    this.header = header;
    this.#reader = new VarintReader(bytes, 0, bytes.length, (what) => this.#invalid(what));
  }

  /** The uncompressed records: a view of the batch, or the decompressed data. */
  get bytes(): Uint8Array {
    return this.#reader.bytes;
  }

  /** Like the constructor, but a slow codec does not block the event loop. @throws BATCH_INVALID */
  static async open(batch: Uint8Array, at: number, maxDecompressedBytes: number): Promise<RecordCursor> {
    const header = checkShape(batch, at);
    const stored = batch.subarray(at + BATCH_HEADER_BYTES, at + header.bytes);
    const plain = await decompressAsync(effectiveCodec(header, stored), stored, maxDecompressedBytes);
    return new RecordCursor(batch, at, maxDecompressedBytes, () => plain);
  }

  /** Advances to the next record, if there is one. @throws BATCH_INVALID */
  next(): boolean {
    const reader = this.#reader;
    if (this.#seen === this.header.recordCount) {
      if (this.end !== this.bytes.length)
        throw this.#invalid(`${this.bytes.length - this.end} bytes after the last record`);
      return false;
    }
    this.start = this.end;
    reader.at = this.start;
    const length = reader.int32();
    // attributes, two deltas, two lengths and a count are 6 bytes at least
    if (length < 6 || length > this.bytes.length - reader.at) throw this.#invalid(`invalid record length ${length}`);
    this.end = reader.at + length;
    this.attributesAt = reader.at++; // the format defines no record attributes
    const timestampDelta = reader.int64();
    this.offsetDeltaAt = reader.at;
    this.timestamp = isLogAppendTime(this.header)
      ? this.header.maxTimestamp
      : toSafeInteger(this.header.baseTimestamp + timestampDelta);
    const offsetDelta = reader.int32();
    if (offsetDelta <= this.#lastDelta || offsetDelta > this.header.lastOffsetDelta)
      throw this.#invalid(`invalid offset delta ${offsetDelta} after ${this.#lastDelta}`);
    this.#lastDelta = offsetDelta;
    this.offset = this.header.baseOffset + offsetDelta;
    this.#keyLength = this.#readLength();
    this.#keyAt = reader.at;
    reader.at += Math.max(0, this.#keyLength);
    this.#valueLength = this.#readLength();
    this.#valueAt = reader.at;
    reader.at += Math.max(0, this.#valueLength);
    this.#skipHeaders();
    if (reader.at !== this.end) throw this.#invalid('its length does not match its contents');
    this.#seen++;
    return true;
  }

  /** Moves back to before the first record. */
  rewind(): void {
    this.#seen = 0;
    this.#lastDelta = -1;
    this.end = 0;
  }

  get headerCount(): number {
    return this.#headerCount;
  }

  /** What decoding this record costs, for `Pace.step`. */
  get steps(): number {
    return 1 + decodedHeaders(this.#headerCount) + ((this.end - this.start) >> 14);
  }

  get hasKey(): boolean {
    return this.#keyLength >= 0;
  }

  /** True for a record with a null value, which marks its key as deleted. */
  get isTombstone(): boolean {
    return this.#valueLength < 0;
  }

  get key(): Uint8Array | null {
    return this.#view(this.#keyAt, this.#keyLength);
  }

  get value(): Uint8Array | null {
    return this.#view(this.#valueAt, this.#valueLength);
  }

  /** If the record has more than 11,000 headers, returns only the first 10,000. */
  headers(): readonly RecordHeader[] {
    if (this.#headerCount === 0) return NO_HEADERS;
    const reader = this.#reader;
    reader.at = this.#headersAt;
    const headers: RecordHeader[] = [];
    this.#buffer ??= Buffer.from(this.bytes.buffer, this.bytes.byteOffset, this.bytes.length);
    for (let left = decodedHeaders(this.#headerCount); left > 0; left--) {
      const keyLength = this.#readLength();
      const last = this.#lastHeaders[headers.length]?.key;
      const key =
        last?.length === keyLength && isAsciiAt(this.bytes, reader.at, last)
          ? last
          : this.#buffer.toString('utf8', reader.at, reader.at + keyLength);
      reader.at += keyLength;
      headers.push({ key, value: this.#take(this.#readLength()) });
    }
    this.#lastHeaders = headers;
    return headers;
  }

  #skipHeaders(): void {
    const reader = this.#reader;
    const count = reader.int32();
    // each header takes at least two bytes, so a false count can't make this loop long
    if (count < 0 || count * 2 > this.end - reader.at) throw this.#invalid(`${count} headers`);
    this.#headersAt = reader.at;
    this.#headerCount = count;
    const decoded = decodedHeaders(count);
    for (let i = 0; i < decoded; i++) {
      const keyLength = this.#readLength();
      if (keyLength < 0) throw this.#invalid('a header without a key');
      reader.at += keyLength;
      const valueLength = this.#readLength();
      reader.at += Math.max(0, valueLength);
    }
    if (decoded < count) reader.at = this.end;
  }

  /** Reads a length and checks that it fits inside the record; -1 means null. */
  #readLength(): number {
    const length = this.#reader.int32();
    if (length < -1 || length > this.end - this.#reader.at) throw this.#invalid(`invalid field length ${length}`);
    return length;
  }

  #take(length: number): Uint8Array | null {
    const view = this.#view(this.#reader.at, length);
    this.#reader.at += Math.max(0, length);
    return view;
  }

  #view(at: number, length: number): Uint8Array | null {
    return length < 0 ? null : this.bytes.subarray(at, at + length);
  }

  #invalid(what: string): StorageError {
    return new StorageError(
      'BATCH_INVALID',
      `record ${this.#seen} of ${this.header.recordCount} in the batch at offset ${this.header.baseOffset}: ${what}`,
    );
  }
}

function isAsciiAt(bytes: Uint8Array, at: number, text: string): boolean {
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code > 0x7f || code !== bytes[at + i]) return false;
  }
  return true;
}

/** An emptied batch (compaction) has no records to decompress, whatever codec it had. */
function effectiveCodec(header: BatchHeader, stored: Uint8Array): Codec {
  if (header.recordCount === 0 && stored.length === 0) return 'none';
  return codecOf(header) ?? 'none';
}
