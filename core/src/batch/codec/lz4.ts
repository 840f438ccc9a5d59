/**
 * LZ4 frames. The library writes them, but the decoder below reads them, because the library's decoder has no
 * allocation limit, and because Kafka clients use every option of the format (linked or independent blocks, checksums,
 * content size):
 *
 *     magic 0x184D2204 LE | FLG | BD | [content size u64] | [dictionary id u32] | header checksum u8 | blocks | end
 *     mark 0 u32 | [content checksum u32]
 *     FLG: bits 7-6 version 01, 5 blocks independent, 4 block checksums, 3 content size, 2 content checksum, 1
 *     reserved, 0 dictionary id
 *     BD:  bits 6-4 largest block: 4 is 64 KiB, 5 256 KiB, 6 1 MiB, 7 4 MiB
 *     block: length u32, bit 31 set when uncompressed | data | [checksum u32]
 */
import { xxh32 } from '@node-rs/xxhash';
import { compressFrameSync } from 'lz4-napi';
import { StorageError } from '../../runtime/errors.ts';
import { viewOf } from '../header.ts';
import { DecodeYielder } from './decode-yielder.ts';

const MAGIC = 0x184d2204;
const UNCOMPRESSED_FLAG = 0x80000000;
const WORD_BYTES = 8;
/**
 * An upper bound on a run of literals or a match with one extra length byte, including the token and the overrun of a
 * word-sized copy.
 */
const MAX_SHORT_RUN_BYTES = 288;
/**
 * Beyond this size the output grows in one large step, because pages that are never written use no memory, whereas
 * copies do.
 */
const MAX_DOUBLING_BYTES = 4 * 1024 * 1024;

/** Writes independent blocks without checksums. The Java client rejects linked blocks. */
export function compressLz4(plain: Uint8Array): Uint8Array {
  return compressFrameSync(Buffer.from(plain.buffer, plain.byteOffset, plain.byteLength));
}

/** With `isStrict`, accepts only frames that all Kafka clients can read: valid checksums and independent blocks. */
export function decompressLz4(frame: Uint8Array, maxBytes: number, isStrict = false): Uint8Array {
  return resultOf(decompressBlocks(frame, maxBytes, isStrict));
}

/** Like a strict `decompressLz4`, but the result is a view of `target` if it fits there. */
export function decompressLz4Into(target: Uint8Array, frame: Uint8Array, maxBytes: number): Uint8Array {
  return resultOf(decompressBlocks(frame, maxBytes, true, target.subarray(0, maxBytes)));
}

function resultOf(blocks: Generator<number, Uint8Array>): Uint8Array {
  for (let step = blocks.next(); ; step = blocks.next()) if (step.done === true) return step.value;
}

/** Like `decompressLz4`, but a large frame does not block the event loop. */
export async function decompressLz4Async(frame: Uint8Array, maxBytes: number, isStrict = false): Promise<Uint8Array> {
  const blocks = decompressBlocks(frame, maxBytes, isStrict);
  const yielder = new DecodeYielder();
  for (let step = blocks.next(); ; step = blocks.next()) {
    if (step.done === true) return step.value;
    await yielder.after(step.value);
  }
}

/** Yields the uncompressed size of each block. */
function* decompressBlocks(
  frame: Uint8Array,
  maxBytes: number,
  isStrict: boolean,
  target?: Uint8Array,
): Generator<number, Uint8Array> {
  const view = viewOf(frame);
  const { blocksAt, blockChecksum, contentChecksum, maxBlock, contentSize } = readFrameHeader(frame, view);
  if (contentSize !== undefined && contentSize > maxBytes) throw invalid(`holds more than ${maxBytes} bytes`);
  if (isStrict) checkFrameHeader(frame.subarray(4, blocksAt));
  // one byte of LZ4 expands to at most 255, so a small frame can't claim much memory through its declared size
  const expectedBytes = Math.min(contentSize ?? frame.length * 3, frame.length * 255, maxBytes);
  const output = new Output(target ?? Buffer.allocUnsafe(expectedBytes), maxBytes);
  let at = blocksAt;
  for (;;) {
    if (frame.length - at < 4) throw invalid('cut off before its end mark');
    const word = view.getUint32(at, true);
    at += 4;
    if (word === 0) break;
    const length = word & ~UNCOMPRESSED_FLAG;
    if (length > maxBlock || length > frame.length - at - blockChecksum) throw invalid('a block reaches past the end');
    if (isStrict && blockChecksum > 0)
      verifyChecksum(frame.subarray(at, at + length), view.getUint32(at + length, true));
    if (isStrict) output.floor = output.length;
    const before = output.length;
    const limit = before + maxBlock;
    if ((word & UNCOMPRESSED_FLAG) !== 0) output.copy(frame, at, length);
    else decompressBlock(frame, view, at, at + length, output, limit);
    if (output.length > limit) throw invalid(`a block holds more than its frame's ${maxBlock} bytes`);
    at += length + blockChecksum;
    yield output.length - before;
  }
  if (at + contentChecksum !== frame.length) throw invalid('the frame ends before the batch does');
  if (contentSize !== undefined && contentSize !== output.length)
    throw invalid('the content size does not match the header');
  const plain = output.bytes.subarray(0, output.length);
  if (isStrict && contentChecksum > 0) verifyChecksum(plain, view.getUint32(at, true));
  return plain;
}

/** `header` spans the bytes from FLG to the header checksum. */
function checkFrameHeader(header: Uint8Array): void {
  if ((byteAt(header, 0) & 0x20) === 0) throw invalid('linked blocks, which Java clients cannot read');
  if ((byteAt(header, 0) & 0x02) !== 0 || (byteAt(header, 1) & 0x8f) !== 0) throw invalid('reserved bits are set');
  if (((xxh32(header.subarray(0, -1)) >>> 8) & 0xff) !== header.at(-1))
    throw invalid('a wrong checksum in the frame header');
}

function verifyChecksum(bytes: Uint8Array, expected: number): void {
  if (xxh32(bytes) !== expected) throw invalid('a wrong checksum');
}

function readFrameHeader(frame: Uint8Array, view: DataView) {
  if (frame.length < 7 || view.getUint32(0, true) !== MAGIC) throw invalid('no valid frame header');
  const flags = view.getUint8(4);
  const blockSize = (view.getUint8(5) >> 4) & 0x7;
  if (flags >> 6 !== 1) throw invalid(`version ${flags >> 6}`);
  if ((flags & 0x01) !== 0) throw invalid('needs a dictionary');
  if (blockSize < 4) throw invalid(`invalid block size code ${blockSize}`);
  const hasSize = (flags & 0x08) !== 0;
  if (hasSize && frame.length < 15) throw invalid('the frame header is truncated');
  return {
    blocksAt: hasSize ? 15 : 7,
    blockChecksum: (flags & 0x10) === 0 ? 0 : 4,
    contentChecksum: (flags & 0x04) === 0 ? 0 : 4,
    maxBlock: 2 ** (8 + 2 * blockSize),
    contentSize: hasSize ? view.getUint32(6, true) + view.getUint32(10, true) * 2 ** 32 : undefined,
  };
}

/**
 * One block: { token | [more literal length] | literals | offset u16 LE | [more match length] }*, ended after literals.
 * A match may reach back into earlier blocks of the frame.
 */
function decompressBlock(
  from: Uint8Array,
  view: DataView,
  start: number,
  end: number,
  output: Output,
  limit: number,
): void {
  for (let at = start; at < end;) {
    at = decodeShortSequences(view, at, end, output, limit);
    const token = byteAt(from, at++);
    let literals = token >> 4;
    if (literals === 15) {
      for (let more = 255; more === 255; literals += more) {
        if (at >= end) throw invalid('truncated inside a literal length');
        more = byteAt(from, at++);
      }
    }
    if (literals > end - at) throw invalid('literals reach past their block');
    output.copy(from, at, literals);
    at += literals;
    if (at === end) return;
    if (end - at < 2) throw invalid('truncated inside a match offset');
    const distance = byteAt(from, at) | (byteAt(from, at + 1) << 8);
    at += 2;
    let match = (token & 0xf) + 4;
    if ((token & 0xf) === 15) {
      for (let more = 255; more === 255; match += more) {
        if (at >= end) throw invalid('truncated inside a match length');
        more = byteAt(from, at++);
      }
    }
    if (distance === 0 || distance > output.length - output.floor)
      throw invalid('a match refers to data before the start of the output');
    if (output.length + match > limit) throw invalid('a block holds more than its frame allows');
    output.repeat(distance, match);
  }
  throw invalid('a block ends in a match');
}

/**
 * Fast path for short sequences that are far from the end of both buffers, which most are. They are copied in whole
 * words, and the next sequence overwrites the excess.
 * @returns the position of the first sequence that does not qualify or is invalid; always before `end`
 */
function decodeShortSequences(from: DataView, start: number, end: number, output: Output, limit: number): number {
  const { view: to, floor } = output;
  const lastAt = end - MAX_SHORT_RUN_BYTES;
  const lastLength = Math.min(limit, to.byteLength) - 2 * MAX_SHORT_RUN_BYTES;
  let at = start;
  let { length } = output;
  while (at < lastAt && length < lastLength) {
    const token = from.getUint8(at);
    let next = at + 1;
    let literals = token >> 4;
    if (literals === 15) literals += from.getUint8(next++);
    if (literals >= 15 + 255) break;
    const literalsAt = next;
    next += literals;
    const distance = from.getUint16(next, true);
    next += 2;
    let match = (token & 0xf) + 4;
    if (match === 19) match += from.getUint8(next++);
    const matchAt = length + literals;
    if (match >= 19 + 255 || distance < WORD_BYTES || distance > matchAt - floor) break;
    copyWords(from, literalsAt, to, length, literals);
    copyWords(to, matchAt - distance, to, matchAt, match);
    length = matchAt + match;
    at = next;
  }
  output.length = length;
  return at;
}

/** V8 compiles a copy through a BigInt to plain 64-bit moves. A copy through floats may change the bits of a NaN. */
function copyWords(from: DataView, fromAt: number, to: DataView, toAt: number, count: number): void {
  for (let i = 0; i < count; i += WORD_BYTES) to.setBigInt64(toAt + i, from.getBigInt64(fromAt + i, true), true);
}

/** An output buffer that doubles as needed, up to a limit. */
class Output {
  bytes: Uint8Array;
  view: DataView;
  length = 0;
  /** Matches must not refer to bytes before this position. */
  floor = 0;
  readonly #maxBytes: number;

  constructor(initial: Uint8Array, maxBytes: number) {
    this.bytes = initial;
    this.view = viewOf(this.bytes);
    this.#maxBytes = maxBytes;
  }

  copy(from: Uint8Array, at: number, count: number): void {
    this.#ensureCapacity(count);
    const { bytes, length } = this;
    // a call costs more than copying a few bytes
    if (count < 32) for (let i = 0; i < count; i++) bytes[length + i] = byteAt(from, at + i);
    else bytes.set(from.subarray(at, at + count), length);
    this.length = length + count;
  }

  /** Appends `count` bytes copied from `distance` bytes back. Source and destination may overlap. */
  repeat(distance: number, count: number): void {
    this.#ensureCapacity(count);
    const { bytes, length } = this;
    const source = length - distance;
    if (distance >= count && count >= 64) bytes.copyWithin(length, source, source + count);
    else if (distance === 1) bytes.fill(byteAt(bytes, source), length, length + count);
    else for (let i = 0; i < count; i++) bytes[length + i] = byteAt(bytes, source + i);
    this.length = length + count;
  }

  #ensureCapacity(count: number): void {
    const needed = this.length + count;
    if (needed <= this.bytes.length) return;
    if (needed > this.#maxBytes) throw invalid(`holds more than ${this.#maxBytes} bytes`);
    const size = needed > MAX_DOUBLING_BYTES ? 16 * needed : Math.max(needed, this.bytes.length * 2);
    const larger = Buffer.allocUnsafe(Math.min(size, this.#maxBytes));
    larger.set(this.bytes.subarray(0, this.length));
    this.bytes = larger;
    this.view = viewOf(larger);
  }
}

/** The callers check the bounds. */
function byteAt(bytes: Uint8Array, at: number): number {
  return bytes[at] as number;
}

function invalid(what: string): StorageError {
  return new StorageError('BATCH_INVALID', `lz4 data: ${what}`);
}
