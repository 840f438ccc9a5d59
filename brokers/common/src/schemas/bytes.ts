import { isUtf8 } from 'node:buffer';
import { PayloadMismatch } from './format.ts';

/** Up to this length, a loop is faster than a native call. */
const SHORT_TEXT_BYTES = 64;

/** Steps through a binary payload. Each method throws {@link PayloadMismatch}. */
export class PayloadReader {
  readonly #bytes: Uint8Array;
  #buffer: Buffer | undefined;
  #at = 0;
  /** The low bit of the last varint. It is kept separately because values above 2^53 lose it. */
  #isOdd = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get left(): number {
    return this.#bytes.length - this.#at;
  }

  byte(): number {
    const byte = this.#bytes[this.#at++];
    if (byte === undefined) throw new PayloadMismatch('the payload ends too early');
    return byte;
  }

  /** Reads an unsigned varint. The result is exact up to 2^53. */
  varint(): number {
    let byte = this.byte();
    this.#isOdd = (byte & 1) === 1;
    let value = byte & 0x7f;
    for (let scale = 128; byte >= 0x80; scale *= 128) {
      byte = this.byte();
      if (scale === 2 ** 63 && byte > 1) throw new PayloadMismatch('a number of more than 64 bits');
      value += (byte & 0x7f) * scale;
    }
    return value;
  }

  /** Reads an unsigned varint exactly. */
  varint64(): bigint {
    const from = this.#at;
    const rounded = this.varint();
    if (Number.isSafeInteger(rounded)) return BigInt(rounded);
    return this.#bytes.subarray(from, this.#at).reduceRight((sum, byte) => (sum << 7n) | BigInt(byte & 0x7f), 0n);
  }

  zigzag(): number {
    const value = this.varint();
    return this.#isOdd ? -(value + 1) / 2 : value / 2;
  }

  skip(length: number): void {
    if (length < 0 || length > this.left)
      throw new PayloadMismatch(`a length of ${length}, with ${this.left} bytes left`);
    this.#at += length;
  }

  take(length: number): Uint8Array {
    this.skip(length);
    return this.#bytes.subarray(this.#at - length, this.#at);
  }

  float(): number {
    return this.#consume(4).readFloatLE(this.#at - 4);
  }

  double(): number {
    return this.#consume(8).readDoubleLE(this.#at - 8);
  }

  fixed(length: 4 | 8): bigint {
    const [buffer, from] = [this.#consume(length), this.#at - length];
    return length === 8 ? buffer.readBigUInt64LE(from) : BigInt(buffer.readUInt32LE(from));
  }

  /** Does not validate it. */
  string(length: number): string {
    return this.#consume(length).toString(undefined, this.#at - length, this.#at);
  }

  text(length: number): void {
    let from = this.#at;
    this.skip(length);
    if (length <= SHORT_TEXT_BYTES) while (from < this.#at && (this.#bytes[from] ?? 0) < 0x80) from++;
    if (from < this.#at && !isUtf8(this.#bytes.subarray(from, this.#at)))
      throw new PayloadMismatch('a string that is not UTF-8');
  }

  /** Skips the bytes, and returns the whole payload to read them from. */
  #consume(length: number): Buffer {
    this.skip(length);
    this.#buffer ??= Buffer.from(this.#bytes.buffer, this.#bytes.byteOffset, this.#bytes.length);
    return this.#buffer;
  }
}
