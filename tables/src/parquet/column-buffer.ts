import { GrowingBuffer } from './growing-buffer.ts';
import type { Leaf, PhysicalType } from './layout.ts';

/** A timestamp is in microseconds, and a decimal is unscaled. */
export type Scalar = boolean | number | bigint | string | Uint8Array;

/** Up to this length, a loop is faster than a native call. */
const SHORT_TEXT = 24;

/** The values of one column in one row group. They are encoded on arrival, so that a row leaves no objects behind. */
export class ColumnBuffer {
  readonly leaf: Leaf;
  /** One byte for each value or null. Empty if the column's highest level is 0. */
  readonly definitions: GrowingBuffer = new GrowingBuffer();
  readonly repetitions: GrowingBuffer = new GrowingBuffer();
  /** In Parquet's PLAIN encoding, except that a boolean takes a byte. */
  readonly values: GrowingBuffer = new GrowingBuffer();
  /** Including nulls. */
  count = 0;

  constructor(leaf: Leaf) {
    this.leaf = leaf;
  }

  addLevels(definition: number, repetition: number): void {
    this.count++;
    if (this.leaf.definition > 0) this.definitions.push(definition);
    if (this.leaf.repetition > 0) this.repetitions.push(repetition);
  }

  /** @returns its size in bytes */
  addValue(value: Scalar): number {
    const { values } = this;
    const at = values.length;
    if (typeof value === 'string' || typeof value === 'object') this.#addBytes(value);
    else if (typeof value === 'boolean') values.push(Number(value));
    else this.#addNumber(value);
    return values.length - at;
  }

  /** Appends some rows of another buffer of the same column, and clears that one. */
  takeRows(source: ColumnBuffer, isKept: readonly boolean[]): this {
    const { type, definition: present } = this.leaf;
    const [definitions, repetitions, values] = [
      source.definitions.bytes,
      source.repetitions.bytes,
      source.values.bytes,
    ];
    for (let at = 0, row = -1, end = 0; at < source.count; at++) {
      const [definition, repetition, start] = [definitions[at] ?? 0, repetitions[at] ?? 0, end];
      if (repetition === 0) row++;
      if (definition === present) end += type === 'BYTE_ARRAY' ? 4 + values.readInt32LE(start) : widthOf(type);
      if (!isKept[row]) continue;
      this.addLevels(definition, repetition);
      this.values.append(values.subarray(start, end));
    }
    source.clear();
    return this;
  }

  clear(): void {
    this.count = 0;
    for (const part of [this.definitions, this.repetitions, this.values]) part.clear();
  }

  #addBytes(value: string | Uint8Array): void {
    const { values } = this;
    if (typeof value === 'string') {
      // a UTF-16 code unit takes at most three bytes
      const at = values.extend(4 + (value.length < 1024 ? 3 * value.length : Buffer.byteLength(value)));
      const length = writeText(values.buffer, value, at + 4);
      values.view.setInt32(at, length, true);
      values.length = at + 4 + length;
    } else {
      const at = values.extend(4 + value.length);
      values.view.setInt32(at, value.length, true);
      values.buffer.set(value, at + 4);
    }
  }

  #addNumber(value: number | bigint): void {
    const { type } = this.leaf;
    const at = this.values.extend(widthOf(type));
    const { view } = this.values;
    if (type === 'INT32') view.setInt32(at, Number(value), true);
    else if (type === 'FLOAT') view.setFloat32(at, Number(value), true);
    else if (type === 'DOUBLE') view.setFloat64(at, Number(value), true);
    else if (type === 'FIXED_LEN_BYTE_ARRAY') {
      view.setBigInt64(at, BigInt(value) >> 64n);
      view.setBigUint64(at + 8, BigInt.asUintN(64, BigInt(value)));
    } else if (typeof value === 'bigint') view.setBigInt64(at, value, true);
    else {
      view.setInt32(at, value | 0, true);
      view.setInt32(at + 4, Math.floor(value / 2 ** 32), true);
    }
  }
}

function widthOf(type: PhysicalType): number {
  if (type === 'INT32' || type === 'FLOAT') return 4;
  return type === 'FIXED_LEN_BYTE_ARRAY' ? 16 : type === 'BOOLEAN' ? 1 : 8;
}

function writeText(buffer: Buffer, text: string, start: number): number {
  if (text.length > SHORT_TEXT) return buffer.write(text, start);
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code >= 0x80) return buffer.write(text, start);
    buffer[start + at] = code;
  }
  return text.length;
}
