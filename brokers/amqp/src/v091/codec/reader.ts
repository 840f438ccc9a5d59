import { AmqpError } from '../../errors.ts';
import { MAX_VALUES } from '../../limits.ts';
import { textOf } from './text.ts';

/** Reads the basic types of AMQP 0-9-1, all big-endian. Truncated input throws FRAME_ERROR. */
export class Reader {
  readonly bytes: Buffer;
  at: number;
  end: number;
  /** Values of tables and arrays that may still be read. */
  valuesLeft: number = MAX_VALUES;

  constructor(bytes: Uint8Array, from = 0, to: number = bytes.length) {
    this.bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
    this.at = from;
    this.end = to;
  }

  /** @returns the position of the skipped bytes */
  skip(length: number): number {
    const { at } = this;
    if (length > this.end - at)
      throw new AmqpError('FRAME_ERROR', 'a field is longer than its enclosing frame or table');
    this.at = at + length;
    return at;
  }

  octet(): number {
    return this.bytes[this.skip(1)] ?? 0;
  }

  short(): number {
    return this.bytes.readUInt16BE(this.skip(2));
  }

  long(): number {
    return this.bytes.readUInt32BE(this.skip(4));
  }

  /** Exact up to 2^53, which no count reaches. */
  longlong(): number {
    return this.long() * 2 ** 32 + this.long();
  }

  shortstr(): string {
    const length = this.octet();
    return length === 0 ? '' : textOf(this.bytes, this.skip(length), this.at);
  }

  /** A view, not a copy. */
  longstr(): Buffer {
    return this.bytes.subarray(this.skip(this.long()), this.at);
  }

  finish(): void {
    if (this.at !== this.end) throw new AmqpError('FRAME_ERROR', `${this.end - this.at} bytes follow the last field`);
  }
}
