/** Kafka's non-flexible fields, without bounds checks or allocations. */

/** Sends a response. Its bytes can be reused after `onSent`. */
export type Answer = (response: Buffer, onSent?: () => void) => void;

export class Reader {
  readonly bytes: Buffer;
  at: number;

  constructor(bytes: Buffer, at: number) {
    this.bytes = bytes;
    this.at = at;
  }

  skip(length: number): number {
    this.at += length;
    return this.at - length;
  }

  int16(): number {
    return this.bytes.readInt16BE(this.skip(2));
  }

  int32(): number {
    return this.bytes.readInt32BE(this.skip(4));
  }

  int64(): number {
    return this.int32() * 2 ** 32 + (this.int32() >>> 0);
  }

  string(): string {
    const length = Math.max(0, this.int16());
    return this.bytes.toString('latin1', this.skip(length), this.at);
  }
}

export class Writer {
  readonly bytes: Buffer;
  at = 4;

  constructor(correlationId: number, bytes: Buffer) {
    this.bytes = bytes;
    this.int32(correlationId);
  }

  int8(value: number): this {
    this.bytes[this.at++] = value;
    return this;
  }

  int16(value: number): this {
    this.at = this.bytes.writeInt16BE(value, this.at);
    return this;
  }

  int32(value: number): this {
    this.at = this.bytes.writeInt32BE(value, this.at);
    return this;
  }

  int64(value: number): this {
    return this.int32(Math.floor(value / 2 ** 32)).int32(value | 0);
  }

  string(value: string): this {
    this.int16(value.length);
    this.at += this.bytes.write(value, this.at, 'latin1');
    return this;
  }

  finish(): Buffer {
    this.bytes.writeInt32BE(this.at - 4, 0);
    return this.bytes.subarray(0, this.at);
  }
}
