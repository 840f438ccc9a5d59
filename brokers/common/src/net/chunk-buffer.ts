const EMPTY: Buffer = Buffer.alloc(0);

/**
 * Bytes that were received but not yet consumed. A framer calls {@link gather}, reads {@link bytes} in place from
 * {@link offset}, and then calls {@link skip}. Only a frame that spans chunks is copied, and no chunk is ever modified,
 * so views of a frame stay valid.
 */
export class ChunkBuffer {
  #bytes = EMPTY;
  #offset = 0;
  /** The chunks that follow `#bytes`. */
  readonly #queued: Buffer[] = [];
  #length = 0;

  /** The buffer that holds the next bytes. Any method call may replace it. */
  get bytes(): Buffer {
    return this.#bytes;
  }

  get offset(): number {
    return this.#offset;
  }

  /** The number of unconsumed bytes in all chunks. */
  get length(): number {
    return this.#length;
  }

  push(chunk: Buffer): void {
    if (this.#length === 0) this.#bytes = chunk;
    else this.#queued.push(chunk);
    this.#length += chunk.length;
  }

  /** Makes the next `length` bytes contiguous. @returns false if fewer have arrived */
  gather(length: number): boolean {
    if (length > this.#length) return false;
    if (length > this.#bytes.length - this.#offset) this.#join(length);
    return true;
  }

  /** Consumes bytes that have been gathered. */
  skip(length: number): void {
    this.#offset += length;
    this.#length -= length;
    if (this.#offset < this.#bytes.length) return;
    this.#bytes = this.#queued.shift() ?? EMPTY;
    this.#offset = 0;
  }

  /** Consumes the next `length` bytes and returns a view of them, or returns `undefined` if fewer have arrived. */
  take(length: number): Buffer | undefined {
    if (!this.gather(length)) return undefined;
    const taken = this.#bytes.subarray(this.#offset, this.#offset + length);
    this.skip(length);
    return taken;
  }

  #join(length: number): void {
    const first = this.#bytes.subarray(this.#offset);
    const parts = [first];
    let missing = length - first.length;
    let used = 0;
    for (const chunk of this.#queued) {
      parts.push(chunk);
      if (chunk.length > missing) this.#queued[used] = chunk.subarray(missing);
      else used++;
      missing -= chunk.length;
      if (missing <= 0) break;
    }
    this.#queued.splice(0, used);
    this.#bytes = Buffer.concat(parts, length);
    this.#offset = 0;
  }
}
