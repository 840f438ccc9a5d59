import { GrowingBuffer } from './growing-buffer.ts';
import type { Leaf } from './layout.ts';

/** A timestamp is in microseconds, and a decimal is unscaled. */
export type Scalar = boolean | number | bigint | string | Uint8Array;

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

  clear(): void {
    this.count = 0;
    for (const part of [this.definitions, this.repetitions, this.values]) part.clear();
  }

  #addBytes(value: string | Uint8Array): void {
    const { values } = this;
    if (typeof value === 'string') {
      // a UTF-16 code unit takes at most three bytes
      const at = values.extend(4 + (value.length < 1024 ? 3 * value.length : Buffer.byteLength(value)));
      const length = values.buffer.write(value, at + 4);
      values.length = values.buffer.writeInt32LE(length, at) + length;
    } else {
      const at = values.extend(4 + value.length);
      values.buffer.set(value, values.buffer.writeInt32LE(value.length, at));
    }
  }

  #addNumber(value: number | bigint): void {
    const { type } = this.leaf;
    const at = this.values.extend(type === 'INT32' || type === 'FLOAT' ? 4 : type === 'FIXED_LEN_BYTE_ARRAY' ? 16 : 8);
    const { buffer } = this.values;
    if (type === 'INT32') buffer.writeInt32LE(Number(value), at);
    else if (type === 'FLOAT') buffer.writeFloatLE(Number(value), at);
    else if (type === 'DOUBLE') buffer.writeDoubleLE(Number(value), at);
    else if (type === 'FIXED_LEN_BYTE_ARRAY') {
      buffer.writeBigInt64BE(BigInt(value) >> 64n, at);
      buffer.writeBigUInt64BE(BigInt.asUintN(64, BigInt(value)), at + 8);
    } else if (typeof value === 'bigint') buffer.writeBigInt64LE(value, at);
    else {
      buffer.writeInt32LE(value | 0, at);
      buffer.writeInt32LE(Math.floor(value / 2 ** 32), at + 4);
    }
  }
}
