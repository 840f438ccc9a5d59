/**
 * Snappy as Kafka clients use it: a raw block (librdkafka), or blocks in the framing of Java's snappy library
 * ("xerial"):
 *
 *     magic 0x82 'SNAPPY' 0x00 | version int32 | oldest compatible version int32 | { length int32 | raw block }*
 *
 * Every client reads the framing, so that is what is written.
 */
import { compressSync, uncompress, uncompressSync } from 'snappy';
import { StorageError } from '../../runtime/errors.ts';
import { free } from '../../runtime/free.ts';
import { BYTES_PER_TICK, DecodeYielder } from './decode-yielder.ts';

const MAGIC = Uint8Array.of(0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00);
const XERIAL_HEADER_BYTES = 16;
const BLOCK_BYTES = 32 * 1024;

export function compressSnappy(plain: Uint8Array): Uint8Array {
  const header = Buffer.alloc(XERIAL_HEADER_BYTES);
  header.set(MAGIC);
  header.writeInt32BE(1, 8);
  header.writeInt32BE(1, 12);
  const parts: Uint8Array[] = [header];
  for (let at = 0; at < plain.length; at += BLOCK_BYTES) {
    const block = compressSync(plain.subarray(at, at + BLOCK_BYTES));
    const length = Buffer.alloc(4);
    length.writeInt32BE(block.length);
    parts.push(length, block);
  }
  return Buffer.concat(parts);
}

export function decompressSnappy(compressed: Uint8Array, maxBytes: number): Uint8Array {
  const plain: Uint8Array[] = [];
  for (const { block } of blocksOf(compressed, maxBytes)) plain.push(decompressBlock(block));
  return plain.length === 1 && plain[0] !== undefined ? plain[0] : Buffer.concat(plain);
}

/** Like `decompressSnappy`, but large data does not block the event loop. */
export async function decompressSnappyAsync(compressed: Uint8Array, maxBytes: number): Promise<Uint8Array> {
  const yielder = new DecodeYielder();
  let total = 0;
  for (const { length } of blocksOf(compressed, maxBytes)) {
    total += length;
    await yielder.after(0);
  }
  let plain: Uint8Array | undefined;
  let at = 0;
  for (const { block, length } of blocksOf(compressed, maxBytes)) {
    const piece =
      length > BYTES_PER_TICK ? await decompressBlockAsync(block) : decompressBlock(block, total > BYTES_PER_TICK);
    if (!isXerial(compressed)) return piece;
    plain ??= Buffer.allocUnsafe(total);
    plain.set(piece, at);
    // otherwise the garbage collector would let as much garbage accumulate as the size of the whole result
    if (total > BYTES_PER_TICK && length <= BYTES_PER_TICK) free(piece);
    at += length;
    await yielder.after(length);
  }
  return plain ?? Buffer.alloc(0);
}

/**
 * Yields the raw blocks with their uncompressed lengths. The library allocates whatever length a block declares, so it
 * is checked here.
 */
function* blocksOf(compressed: Uint8Array, maxBytes: number): Generator<{ block: Uint8Array; length: number }> {
  if (!isXerial(compressed)) {
    yield { block: compressed, length: checkedLength(compressed, maxBytes) };
    return;
  }
  const view = new DataView(compressed.buffer, compressed.byteOffset, compressed.byteLength);
  let left = maxBytes;
  for (let at = XERIAL_HEADER_BYTES; at < compressed.length;) {
    const size = compressed.length - at < 4 ? -1 : view.getInt32(at);
    if (size < 0 || size > compressed.length - at - 4) throw invalid('a block reaches past the end');
    const block = compressed.subarray(at + 4, at + 4 + size);
    const length = checkedLength(block, left);
    yield { block, length };
    left -= length;
    at += 4 + size;
  }
}

function isXerial(bytes: Uint8Array): boolean {
  return bytes.length >= XERIAL_HEADER_BYTES && MAGIC.every((byte, at) => bytes[at] === byte);
}

function checkedLength(block: Uint8Array, maxBytes: number): number {
  const declared = declaredLength(block);
  if (declared > maxBytes) throw invalid(`holds more than ${maxBytes} bytes`);
  // the densest element is a copy of 64 bytes, encoded in 3
  if (declared > (block.length * 64) / 3) throw invalid(`a block of ${block.length} bytes can't hold ${declared}`);
  return declared;
}

/** With `copyOutputData`, V8 owns the result's memory, so it can be freed explicitly. */
function decompressBlock(block: Uint8Array, copyOutputData = false): Uint8Array {
  try {
    return uncompressSync(block, { copyOutputData }) as Buffer; // a Buffer unless asked for a string
  } catch (cause) {
    throw invalid('damaged', cause);
  }
}

async function decompressBlockAsync(block: Uint8Array): Promise<Uint8Array> {
  try {
    return (await uncompress(block)) as Buffer; // a Buffer unless asked for a string
  } catch (cause) {
    throw invalid('damaged', cause);
  }
}

/** The uncompressed length that starts a raw block, as a varint; Infinity if the varint is invalid. */
function declaredLength(block: Uint8Array): number {
  let length = 0;
  for (let at = 0; at < 5; at++) {
    const byte = block[at];
    if (byte === undefined) break;
    length += (byte & 0x7f) * 2 ** (7 * at);
    if (byte < 0x80) return length;
  }
  return Number.POSITIVE_INFINITY;
}

function invalid(what: string, cause?: unknown): StorageError {
  return new StorageError('BATCH_INVALID', `snappy data: ${what}`, { cause });
}
