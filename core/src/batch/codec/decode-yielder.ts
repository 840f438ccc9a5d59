/** The number of bytes to decode before yielding to the event loop. A codec decodes this much in a few milliseconds. */
export const BYTES_PER_TICK: number = 1024 * 1024;
/** The fixed overhead charged for each block, however small. */
const BLOCK_OVERHEAD_BYTES = 1024;

/** Yields to the event loop between the blocks of a large decompression. */
export class DecodeYielder {
  #bytes = 0;

  /** Await this after decoding a block of `bytes` uncompressed bytes. */
  after(bytes: number): Promise<void> | undefined {
    this.#bytes += BLOCK_OVERHEAD_BYTES + bytes;
    if (this.#bytes < BYTES_PER_TICK) return undefined;
    this.#bytes = 0;
    return new Promise((resolve) => setImmediate(resolve));
  }
}
