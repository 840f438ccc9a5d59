/**
 * Format of a write-ahead log file: a sequence of groups. Each group starts at a multiple of 4096 bytes, so that no
 * acknowledged sector is ever rewritten. It has a group header and the entries that were committed together, padded
 * with zeros. Little-endian.
 *
 *     group header, 64 bytes                         entry header, 48 bytes, then the body, padded to 8 bytes
 *      0  magic         u32  "RMQW"                   0  crc         u32  of bytes 4..47
 *      4  version       u32                           4  bodyBytes   u32
 *      8  generation    u32                           8  kind        u8
 *     12  fileSequence  u32                           9  parts       u24  batches in an append
 *     16  start         u64                          12  generation  u32
 *     24  previousEnd   u64                          16  position    u64
 *     32  bytes         u32  of all entries          24  number      u32  the segment's
 *     36  -                                          28  epoch       u32
 *     60  crc           u32  of bytes 0..59          32  offset      u64
 *                                                    40  count       u32
 *                                                    44  bodyCrc     u32  see below
 *
 * A position counts the bytes of entries written since the directory was created, and never decreases. An entry's CRC
 * covers its position and its generation (incremented each time the directory is opened), so stale bytes in a recycled
 * file never parse. `previousEnd` is the end of the previously committed data: it proves that everything below it was
 * or could have been acknowledged. The body CRC of an append covers only the first 21 bytes of each batch; the batch's
 * own CRC covers the rest.
 */
// the WAL thread does not need the native CRC, and starts 10% faster without it
import { crc32cSmall } from '@robustmq/core/internal/batch';

export const WAL_MAGIC = 0x57514d52;
export const WAL_VERSION = 1;
/** Starts a file that was prepared but never written: magic "RMQP", version, and the CRC of both. */
const PREPARED_MAGIC = 0x50514d52;
export const GROUP_HEADER_BYTES = 64;
export const ENTRY_HEADER_BYTES = 48;
export const SECTOR_BYTES = 4096;
/** Length of the batch prefix that the batch's own CRC does not cover. */
export const BATCH_HEAD_BYTES = 21;

export const KIND = { append: 1, create: 2, seal: 3, fence: 4, delete: 5, mark: 6, snapshot: 7, direct: 8 } as const;

export interface GroupHeader {
  readonly generation: number;
  readonly fileSequence: number;
  readonly start: number;
  readonly previousEnd: number;
  readonly bytes: number;
}

export interface EntryHeader {
  readonly kind: number;
  readonly parts: number;
  readonly generation: number;
  readonly position: number;
  readonly number: number;
  readonly epoch: number;
  readonly offset: number;
  readonly count: number;
  readonly bodyBytes: number;
  readonly bodyCrc: number;
}

/** Size of a group in its file, including header and padding. */
export function groupFileBytes(entryBytes: number): number {
  return Math.ceil((GROUP_HEADER_BYTES + entryBytes) / SECTOR_BYTES) * SECTOR_BYTES;
}

/** Size of an entry, including header and padding. */
export function entryBytes(bodyBytes: number): number {
  return ENTRY_HEADER_BYTES + ((bodyBytes + 7) & ~7);
}

/** Encodes headers into one small, reused buffer. */
export class HeaderWriter {
  readonly bytes: Buffer = Buffer.alloc(GROUP_HEADER_BYTES);
  readonly #view: DataView = new DataView(this.bytes.buffer, this.bytes.byteOffset, GROUP_HEADER_BYTES);
  /** The 48 bytes that {@link entry} writes. */
  readonly entryBytes: Buffer = this.bytes.subarray(0, ENTRY_HEADER_BYTES);

  group(header: GroupHeader): void {
    const view = this.#view;
    this.bytes.fill(0);
    view.setUint32(0, WAL_MAGIC, true);
    view.setUint32(4, WAL_VERSION, true);
    view.setUint32(8, header.generation, true);
    view.setUint32(12, header.fileSequence, true);
    setUint64(view, 16, header.start);
    setUint64(view, 24, header.previousEnd);
    view.setUint32(32, header.bytes, true);
    view.setUint32(60, crc32cSmall(this.bytes, 0, GROUP_HEADER_BYTES - 4), true);
  }

  entry(
    kind: number,
    parts: number,
    generation: number,
    position: number,
    number: number,
    epoch: number,
    offset: number,
    count: number,
    bodyBytes: number,
    bodyCrc: number,
  ): void {
    const view = this.#view;
    view.setUint32(4, bodyBytes, true);
    view.setUint32(8, kind | (parts << 8), true);
    view.setUint32(12, generation, true);
    setUint64(view, 16, position);
    view.setUint32(24, number, true);
    view.setUint32(28, epoch, true);
    setUint64(view, 32, offset);
    view.setUint32(40, count, true);
    view.setUint32(44, bodyCrc, true);
    view.setUint32(0, crc32cSmall(this.bytes, 4, ENTRY_HEADER_BYTES), true);
  }
}

/** The group header at `at`, or `undefined` if there is no valid one. */
export function readGroupHeader(bytes: Buffer, at: number): GroupHeader | undefined {
  if (at + GROUP_HEADER_BYTES > bytes.length || bytes.readUInt32LE(at) !== WAL_MAGIC) return undefined;
  if (bytes.readUInt32LE(at + 60) !== crc32cSmall(bytes, at, at + GROUP_HEADER_BYTES - 4)) return undefined;
  if (bytes.readUInt32LE(at + 4) !== WAL_VERSION) return undefined;
  return {
    generation: bytes.readUInt32LE(at + 8),
    fileSequence: bytes.readUInt32LE(at + 12),
    start: getUint64(bytes, at + 16),
    previousEnd: getUint64(bytes, at + 24),
    bytes: bytes.readUInt32LE(at + 32),
  };
}

/** The entry header at `at`, or `undefined` when it is not the one that belongs at `position` of `generation`. */
export function readEntryHeader(
  bytes: Buffer,
  at: number,
  position: number,
  generation: number,
): EntryHeader | undefined {
  if (at + ENTRY_HEADER_BYTES > bytes.length) return undefined;
  if (getUint64(bytes, at + 16) !== position || bytes.readUInt32LE(at + 12) !== generation) return undefined;
  if (bytes.readUInt32LE(at) !== crc32cSmall(bytes, at + 4, at + ENTRY_HEADER_BYTES)) return undefined;
  return {
    kind: bytes[at + 8] ?? 0,
    parts: bytes.readUIntLE(at + 9, 3),
    generation,
    position,
    number: bytes.readUInt32LE(at + 24),
    epoch: bytes.readUInt32LE(at + 28),
    offset: getUint64(bytes, at + 32),
    count: bytes.readUInt32LE(at + 40),
    bodyBytes: bytes.readUInt32LE(at + 4),
    bodyCrc: bytes.readUInt32LE(at + 44),
  };
}

export function encodePrepared(): Buffer {
  const bytes = Buffer.alloc(12);
  bytes.writeUInt32LE(PREPARED_MAGIC, 0);
  bytes.writeUInt32LE(WAL_VERSION, 4);
  bytes.writeUInt32LE(crc32cSmall(bytes, 0, 8), 8);
  return bytes;
}

/** Whether `bytes` is the start of a prepared file that was never written. */
export function isPrepared(bytes: Buffer): boolean {
  return bytes.subarray(0, 12).equals(encodePrepared());
}

export function setUint64(view: DataView, at: number, value: number): void {
  view.setUint32(at, value >>> 0, true);
  view.setUint32(at + 4, Math.floor(value / 2 ** 32), true);
}

export function getUint64(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32;
}
