import { int32At, int64At, int64Of } from './fields.ts';

/**
 * The header of a Kafka record batch, version 2 (magic 2). Big-endian.
 *
 *     0  baseOffset            int64      outside the CRC: patched at admission
 *     8  batchLength           int32      bytes after this field
 *    12  partitionLeaderEpoch  int32      outside the CRC: patched at admission
 *    16  magic                 int8       2
 *    17  crc                   uint32     CRC32C of everything from attributes on
 *    21  attributes            int16      0-2 codec, 3 timestamp type, 4 transactional, 5 control, 6 delete horizon
 *    23  lastOffsetDelta       int32
 *    27  baseTimestamp         int64
 *    35  maxTimestamp          int64
 *    43  producerId            int64      -1: none
 *    51  producerEpoch         int16
 *    53  baseSequence          int32
 *    57  recordCount           int32
 *    61  records
 */
export const BATCH_HEADER_BYTES = 61;
/** Bytes up to and including batchLength: `batchLength` counts from here. */
export const BATCH_LOG_OVERHEAD = 12;
export const BATCH_MAGIC = 2;
export const CRC_FROM = 21;

export const NO_PRODUCER = -1;

export const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
export type Codec = (typeof CODECS)[number];

export interface BatchHeader {
  readonly baseOffset: number;
  /** The size of the whole batch, including the header. */
  readonly bytes: number;
  readonly leaderEpoch: number;
  readonly crc: number;
  readonly attributes: number;
  readonly lastOffsetDelta: number;
  readonly baseTimestamp: number;
  readonly maxTimestamp: number;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly recordCount: number;
}

/**
 * Reads the header at `at` without validating it. The caller must ensure that {@link BATCH_HEADER_BYTES} bytes are
 * available. Reading byte by byte is faster than creating a DataView for each batch.
 */
export function readHeader(bytes: Uint8Array, at = 0): BatchHeader {
  return {
    baseOffset: int64At(bytes, at),
    bytes: int32At(bytes, at + 8) + BATCH_LOG_OVERHEAD,
    leaderEpoch: int32At(bytes, at + 12),
    crc: int32At(bytes, at + 17) >>> 0,
    attributes: int16At(bytes, at + 21),
    lastOffsetDelta: int32At(bytes, at + 23),
    baseTimestamp: int64Of(int32At(bytes, at + 27), int32At(bytes, at + 31)),
    maxTimestamp: int64Of(int32At(bytes, at + 35), int32At(bytes, at + 39)),
    producerId: int64At(bytes, at + 43),
    producerEpoch: int16At(bytes, at + 51),
    baseSequence: int32At(bytes, at + 53),
    recordCount: int32At(bytes, at + 57),
  };
}

const peeked: { -readonly [Field in keyof BatchHeader]: number } = readHeader(new Uint8Array(BATCH_HEADER_BYTES));

/** Like {@link readHeader}, but allocates nothing: the next call overwrites the result. */
export function peekHeader(bytes: Uint8Array, at = 0): BatchHeader {
  peeked.baseOffset = int64At(bytes, at);
  peeked.bytes = int32At(bytes, at + 8) + BATCH_LOG_OVERHEAD;
  peeked.leaderEpoch = int32At(bytes, at + 12);
  peeked.crc = int32At(bytes, at + 17) >>> 0;
  peeked.attributes = int16At(bytes, at + 21);
  peeked.lastOffsetDelta = int32At(bytes, at + 23);
  peeked.baseTimestamp = int64Of(int32At(bytes, at + 27), int32At(bytes, at + 31));
  peeked.maxTimestamp = int64Of(int32At(bytes, at + 35), int32At(bytes, at + 39));
  peeked.producerId = int64At(bytes, at + 43);
  peeked.producerEpoch = int16At(bytes, at + 51);
  peeked.baseSequence = int32At(bytes, at + 53);
  peeked.recordCount = int32At(bytes, at + 57);
  return peeked;
}

/** Like {@link peekHeader}, for the checks that need nothing else. */
export function peekAttributes(batch: Uint8Array): Pick<BatchHeader, 'attributes'> {
  peeked.attributes = int16At(batch, 21);
  return peeked;
}

export function maxTimestampOf(batch: Uint8Array): number {
  return int64Of(int32At(batch, 35), int32At(batch, 39));
}

/** One past the last offset of the batch. */
export function nextOffset(header: BatchHeader): number {
  return header.baseOffset + header.lastOffsetDelta + 1;
}

export function codecOf(header: Pick<BatchHeader, 'attributes'>): Codec | undefined {
  return CODECS[header.attributes & 0x7];
}

/** True when readers see the batch's `maxTimestamp` in place of the records' own times. */
export function isLogAppendTime(header: Pick<BatchHeader, 'attributes'>): boolean {
  return (header.attributes & 0x08) !== 0;
}

export function isTransactional(header: Pick<BatchHeader, 'attributes'>): boolean {
  return (header.attributes & 0x10) !== 0;
}

export function isControl(header: BatchHeader): boolean {
  return (header.attributes & 0x20) !== 0;
}

/** True if compaction has stored in `baseTimestamp` the time after which the batch's tombstones may be removed. */
export function hasDeleteHorizon(header: BatchHeader): boolean {
  return (header.attributes & 0x40) !== 0;
}

/** Writes the base offset and leader epoch into the batch at `at`. The CRC covers neither. */
export function patchOffsetAndEpoch(bytes: Uint8Array, baseOffset: number, leaderEpoch: number, at = 0): void {
  putInt32(bytes, at, Math.floor(baseOffset / 2 ** 32));
  putInt32(bytes, at + 4, baseOffset | 0);
  putInt32(bytes, at + 12, leaderEpoch);
}

/**
 * Writes an idempotent producer's id, epoch and sequence into the single batch in `bytes`. The caller must then
 * recompute the CRC.
 */
export function patchProducer(
  bytes: Uint8Array,
  { id, epoch, sequence }: { readonly id: number; readonly epoch: number; readonly sequence: number },
): void {
  const view = viewOf(bytes);
  setInt64(view, 43, id);
  view.setInt16(51, epoch);
  view.setInt32(53, sequence);
}

/** With `isAppendTime`, readers use the timestamp for every record. The caller must then recompute the CRC. */
export function patchMaxTimestamp(bytes: Uint8Array, timestamp: number, isAppendTime: boolean): void {
  const view = viewOf(bytes);
  setInt64(view, 35, timestamp);
  if (isAppendTime) view.setInt16(21, view.getInt16(21) | 0x08);
}

/** Writes a whole header at `at`. The CRC is written as given, not computed. */
export function writeHeader(bytes: Uint8Array, header: BatchHeader, at = 0): void {
  const view = viewOf(bytes);
  patchOffsetAndEpoch(bytes, header.baseOffset, header.leaderEpoch, at);
  view.setInt32(at + 8, header.bytes - BATCH_LOG_OVERHEAD);
  view.setUint8(at + 16, BATCH_MAGIC);
  view.setUint32(at + 17, header.crc);
  view.setInt16(at + 21, header.attributes);
  view.setInt32(at + 23, header.lastOffsetDelta);
  setInt64(view, at + 27, header.baseTimestamp);
  setInt64(view, at + 35, header.maxTimestamp);
  setInt64(view, at + 43, header.producerId);
  view.setInt16(at + 51, header.producerEpoch);
  view.setInt32(at + 53, header.baseSequence);
  view.setInt32(at + 57, header.recordCount);
}

function int16At(bytes: Uint8Array, at: number): number {
  return int32At(bytes, at) >> 16;
}

function putInt32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 24;
  bytes[at + 1] = value >> 16;
  bytes[at + 2] = value >> 8;
  bytes[at + 3] = value;
}

export function setInt64(view: DataView, at: number, value: number): void {
  view.setInt32(at, Math.floor(value / 2 ** 32));
  view.setUint32(at + 4, value >>> 0);
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
