import { bytesOf } from './text.ts';

const MAX_SHORT_STRING = 255;

/** Writes the basic types of AMQP 0-9-1 into a buffer that grows. */
export class Writer {
  bytes: Buffer;
  at = 0;

  constructor(capacity = 128) {
    this.bytes = Buffer.allocUnsafe(capacity);
  }

  /** A view of what has been written. */
  get written(): Buffer {
    return this.bytes.subarray(0, this.at);
  }

  /** Reserves `length` bytes. `bytes` may be a different buffer afterwards. @returns their position */
  claim(length: number): number {
    const { at } = this;
    if (at + length > this.bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(2 * this.bytes.length, at + length));
      this.bytes.copy(larger, 0, 0, at);
      this.bytes = larger;
    }
    this.at = at + length;
    return at;
  }

  octet(value: number): void {
    const at = this.claim(1);
    this.bytes[at] = value;
  }

  short(value: number): void {
    this.octet(value >>> 8);
    this.octet(value);
  }

  long(value: number): void {
    const at = this.claim(4);
    this.bytes.writeUInt32BE(value >>> 0, at);
  }

  longlong(value: number): void {
    this.long(Math.floor(value / 2 ** 32));
    this.long(value);
  }

  raw(bytes: Uint8Array): void {
    const at = this.claim(bytes.length);
    this.bytes.set(bytes, at);
  }

  /**
   * Writes a short string. A longer one, such as a key or name from another protocol, is truncated to 255 bytes at a
   * character boundary.
   */
  shortstr(text: string): void {
    if (text.length <= MAX_SHORT_STRING && this.#tryWriteAscii(text)) return;
    const bytes = bytesOf(text);
    let length = Math.min(bytes.length, MAX_SHORT_STRING);
    while (length > 0 && ((bytes[length] ?? 0) & 0xc0) === 0x80) length--;
    this.octet(length);
    this.raw(bytes.subarray(0, length));
  }

  longstr(bytes: Uint8Array): void {
    this.long(bytes.length);
    this.raw(bytes);
  }

  /** Writes the length of everything that follows into the four bytes that were claimed at `at`. */
  lengthAt(at: number): void {
    this.bytes.writeUInt32BE(this.at - at - 4, at);
  }

  #tryWriteAscii(text: string): boolean {
    const at = this.claim(1 + text.length);
    const { bytes } = this;
    let all = 0;
    bytes[at] = text.length;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      all |= code;
      bytes[at + 1 + i] = code;
    }
    if (all >= 0x80) this.at = at;
    return all < 0x80;
  }
}
