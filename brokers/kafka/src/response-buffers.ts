import { type FramePool, MIN_POOLED_BYTES } from '@robustmq/core/internal/runtime';

/** The largest block that small reads share. */
const MAX_BLOCK_BYTES = 256 * 1024;
const NO_BLOCK = Buffer.alloc(0);

/**
 * The pooled memory of one response. A buffer that returns to the pool too early sends one client the records of
 * another, so it has one owner at a time:
 *
 * 1. the read that took it from the pool, and whoever holds that read's result, such as the read-ahead;
 * 2. the response, once {@link adopt} is called with the result;
 * 3. the pool, once the socket has written the response and its port calls {@link release}.
 *
 * An owner that fails, is closed or loses interest does nothing, and the garbage collector takes the buffer.
 */
export class ResponseBuffers {
  /** The size of the buffers that the response owns, which exceeds that of the records in them. */
  bytes = 0;
  readonly #pool: FramePool;
  #owned: Uint8Array[] = [];
  #smallBytes = 0;
  #block: Buffer = NO_BLOCK;
  #blockUsed = 0;

  constructor(pool: FramePool) {
    this.#pool = pool;
  }

  /**
   * Memory for a synchronous read. Small reads share blocks, which the response owns from the start. The first few get
   * memory from `allocateFirst`, so that a small response needs no block.
   */
  allocate(allocateFirst: (bytes: number) => Buffer, bytes: number): Buffer {
    if (bytes >= MIN_POOLED_BYTES) return this.#pool.take(bytes);
    this.#smallBytes += bytes;
    if (this.#smallBytes < MIN_POOLED_BYTES) return allocateFirst(bytes);
    if (this.#blockUsed + bytes > this.#block.length) {
      this.#block = this.#pool.take(Math.min(MAX_BLOCK_BYTES, 2 ** Math.ceil(Math.log2(this.#smallBytes))));
      this.#blockUsed = 0;
      this.#own(this.#block);
    }
    this.#blockUsed += bytes;
    return this.#block.subarray(this.#blockUsed - bytes, this.#blockUsed);
  }

  /** Takes over the memory of a read's chunk, if it is pooled. Only this response may refer to the chunk afterwards. */
  adopt(chunk: Uint8Array): void {
    if (chunk.buffer !== this.#block.buffer && this.#pool.hasLent(chunk)) this.#own(chunk);
  }

  release(): void {
    for (const view of this.#owned) this.#pool.give(view);
    this.#owned = [];
    this.#block = NO_BLOCK;
  }

  #own(view: Uint8Array): void {
    this.#owned.push(view);
    this.bytes += view.buffer.byteLength;
  }
}
