/**
 * A column chunk. Ours is always one data page of version 1 with PLAIN values, which every reader supports:
 *
 *     header | zstd( [length int32 | repetition levels] | [length int32 | definition levels] | values )
 */
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import type { ColumnMetaData } from 'hyparquet';
import { parquetHeader } from 'hyparquet/src/column.js';
import { readRleBitPackedHybrid } from 'hyparquet/src/encoding.js';
import { ByteWriter } from 'hyparquet-writer/src/bytewriter.js';
import { writePageHeader } from 'hyparquet-writer/src/datapage.js';
import { writeRleBitPackedHybrid } from 'hyparquet-writer/src/encoding.js';
import { ColumnBuffer } from './column-buffer.ts';
import { free, type GrowingBuffer } from './growing-buffer.ts';
import type { Leaf, PhysicalType } from './layout.ts';

export interface Chunk {
  readonly type: PhysicalType;
  readonly bytes: Uint8Array;
  /** Values and nulls. */
  readonly count: number;
  readonly uncompressedBytes: number;
  readonly statistics: ColumnMetaData['statistics'];
}

const NUMBERS = { INT32: Int32Array, INT64: BigInt64Array, FLOAT: Float32Array, DOUBLE: Float64Array } as const;

/** Compresses the column's values, and clears it. */
export function takeChunk(column: ColumnBuffer): Chunk {
  const { leaf, count, values } = column;
  const levels = new ByteWriter(64);
  writeLevels(levels, column.repetitions, leaf.repetition);
  writeLevels(levels, column.definitions, leaf.definition);
  const page = Buffer.concat([levels.getBytes(), leaf.type === 'BOOLEAN' ? packBits(values.bytes) : values.bytes]);
  const statistics = { ...boundsOf(column), null_count: BigInt(countNulls(column)) };
  column.clear();
  const compressed = compress(page);
  const header = new ByteWriter(64);
  writePageHeader(header, {
    type: 'DATA_PAGE',
    uncompressed_page_size: page.length,
    compressed_page_size: compressed.length,
    data_page_header: {
      num_values: count,
      encoding: 'PLAIN',
      definition_level_encoding: 'RLE',
      repetition_level_encoding: 'RLE',
    },
  });
  const bytes = Buffer.concat([header.getBytes(), compressed]);
  const uncompressedBytes = header.offset + page.length;
  free(page);
  free(compressed);
  return { type: leaf.type, bytes, count, uncompressedBytes, statistics };
}

export function compress(bytes: Uint8Array): Buffer {
  return zstdCompressSync(bytes, {
    chunkSize: Math.min(bytes.length + 64, 256 * 1024),
    params: { [constants.ZSTD_c_compressionLevel]: 1, [constants.ZSTD_c_checksumFlag]: 1 },
  });
}

/** Appends a chunk's values to the column, whose type may have been widened since. */
export function readChunk({ type, bytes, count }: Chunk, column: ColumnBuffer): void {
  const stored = readerOf(bytes);
  const size = parquetHeader(stored).uncompressed_page_size;
  const page = zstdDecompressSync(bytes.subarray(stored.offset), { maxOutputLength: size, chunkSize: size + 64 });
  const reader = readerOf(page);
  const readLevels = (levels: GrowingBuffer, highest: number): Uint8Array => {
    const at = levels.extend(highest > 0 ? count : 0);
    const added = levels.bytes.subarray(at);
    if (highest > 0) readRleBitPackedHybrid(reader, bitWidthOf(highest), added);
    return added;
  };
  const { leaf } = column;
  readLevels(column.repetitions, leaf.repetition);
  const definitions = readLevels(column.definitions, leaf.definition);
  const values = page.subarray(reader.offset);
  column.count += count;
  if (type === 'BOOLEAN') {
    const present = definitions.reduce((sum, level) => sum - Number(level < leaf.definition), count);
    for (let at = 0; at < present; at++) column.values.push((values.readUint8(at >> 3) >> (at & 7)) & 1);
  } else if (type === leaf.type) column.values.append(values);
  else
    for (let at = 0; at < values.length; at += 4)
      column.addValue(type === 'INT32' ? values.readInt32LE(at) : values.readFloatLE(at));
}

/** Decompresses the chunk if it has no statistics, which are optional in Parquet. */
export function nullsOf(chunk: Chunk, leaf: Leaf): number {
  if (chunk.statistics?.null_count !== undefined) return Number(chunk.statistics.null_count);
  const column = new ColumnBuffer(leaf);
  readChunk(chunk, column);
  const nulls = countNulls(column);
  column.clear();
  return nulls;
}

function countNulls({ definitions: { bytes }, leaf: { definition } }: ColumnBuffer): number {
  let nulls = 0;
  for (let at = 0; at < bytes.length; at++) if (bytes[at] !== definition) nulls++;
  return nulls;
}

function writeLevels(writer: ByteWriter, levels: GrowingBuffer, highest: number): void {
  if (highest === 0) return;
  const at = writer.offset;
  writer.appendUint32(0);
  const length = writeRleBitPackedHybrid(writer, levels.bytes, bitWidthOf(highest));
  writer.view.setUint32(at, length, true);
}

function bitWidthOf(highest: number): number {
  return 32 - Math.clz32(highest);
}

function packBits(bits: Uint8Array): Uint8Array {
  const packed = new Uint8Array(Math.ceil(bits.length / 8));
  for (let at = 0; at < bits.length; at++) packed[at >> 3] = (packed[at >> 3] ?? 0) | ((bits[at] ?? 0) << (at & 7));
  return packed;
}

/** Only for numbers and times. Readers disagree about the order of NaN, so a chunk that has one gets none. */
function boundsOf({ leaf: { type }, values }: ColumnBuffer): Chunk['statistics'] {
  if (type !== 'INT32' && type !== 'INT64' && type !== 'FLOAT' && type !== 'DOUBLE') return undefined;
  const { buffer, byteOffset } = values.buffer;
  const numbers = new NUMBERS[type](buffer, byteOffset, values.length / NUMBERS[type].BYTES_PER_ELEMENT);
  let [min, max] = [numbers[0], numbers[0]];
  if (min === undefined || max === undefined) return undefined;
  for (const value of numbers) {
    if (value > max) max = value;
    else if (value < min) min = value;
    else if (Number.isNaN(value)) return undefined;
  }
  // Parquet requires bounds that include both zeros
  return { min_value: min === 0 ? -0 : min, max_value: max === 0 ? 0 : max };
}

function readerOf({ buffer, byteOffset, length }: Uint8Array): { view: DataView; offset: number } {
  return { view: new DataView(buffer, byteOffset, length), offset: 0 };
}
