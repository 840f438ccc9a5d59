/** Serializes values in sequence, little-endian. Strings and byte arrays are prefixed with a u32 length. */
export class ByteWriter {
  #bytes: Buffer = Buffer.allocUnsafeSlow(1024);
  #size = 0;

  u8(value: number): this {
    this.#size = this.#ensureCapacity(1).writeUInt8(value, this.#size);
    return this;
  }

  u32(value: number): this {
    this.#size = this.#ensureCapacity(4).writeUInt32LE(value, this.#size);
    return this;
  }

  /** Indexes, revisions and ids: exact up to 2^53. */
  f64(value: number): this {
    this.#size = this.#ensureCapacity(8).writeDoubleLE(value, this.#size);
    return this;
  }

  text(value: string): this {
    const length = Buffer.byteLength(value);
    this.u32(length);
    this.#size += this.#ensureCapacity(length).write(value, this.#size);
    return this;
  }

  bytes(value: Uint8Array): this {
    this.u32(value.length);
    this.#ensureCapacity(value.length).set(value, this.#size);
    this.#size += value.length;
    return this;
  }

  get size(): number {
    return this.#size;
  }

  /**
   * Returns the bytes in their own buffer, which can be transferred to another thread. The writer must not be used
   * afterwards.
   */
  done(): Uint8Array<ArrayBuffer> {
    return this.#bytes.subarray(0, this.#size) as Uint8Array<ArrayBuffer>;
  }

  #ensureCapacity(more: number): Buffer {
    if (this.#size + more > this.#bytes.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(2 * this.#bytes.length, this.#size + more));
      larger.set(this.#bytes.subarray(0, this.#size));
      this.#bytes = larger;
    }
    return this.#bytes;
  }
}

/** Returned bytes are views into the input. @throws RangeError if the input is too short */
export class ByteReader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length;
  }

  u8(): number {
    return this.#bytes.readUInt8(this.#skip(1));
  }

  u32(): number {
    return this.#bytes.readUInt32LE(this.#skip(4));
  }

  f64(): number {
    return this.#bytes.readDoubleLE(this.#skip(8));
  }

  text(): string {
    const at = this.#skip(this.u32());
    return this.#bytes.toString('utf8', at, this.#at);
  }

  bytes(): Uint8Array {
    const at = this.#skip(this.u32());
    return this.#bytes.subarray(at, this.#at);
  }

  #skip(length: number): number {
    const at = this.#at;
    if (at + length > this.#bytes.length)
      throw new RangeError(`expected ${length} more bytes, but only ${this.#bytes.length - at} are left`);
    this.#at += length;
    return at;
  }
}
