import type { MemoryPool } from './memory-pools.ts';

/** Frames are roughly the size of a producer's batches, so rounding up to these steps makes buffers reusable. */
const STEP_BYTES = 65_536;
/** Below this size, a new buffer is cheaper than one from a pool. */
export const MIN_POOLED_BYTES = 8192;
/** For frames below `STEP_BYTES`. */
const SMALL_STEP_BYTES = 8192;

/**
 * Reuses the buffers of large requests. New buffers are faulted in page by page and trigger full V8 garbage
 * collections. Free buffers take at most `limitBytes`.
 */
export class FramePool {
  readonly #limitBytes: number;
  /** Ordered from least to most recently returned. */
  readonly #free: Buffer[] = [];
  #freeBytes = 0;
  /** Buffers currently in use. */
  readonly #lent = new WeakSet<ArrayBufferLike>();

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** The free buffers. Those in use are counted by their holders. */
  get memory(): MemoryPool {
    return { limit: this.#limitBytes, used: () => this.#freeBytes };
  }

  get freeBytes(): number {
    return this.#freeBytes;
  }

  /** Returns an uninitialized buffer of this length. */
  take(bytes: number): Buffer {
    const step = bytes < STEP_BYTES ? SMALL_STEP_BYTES : STEP_BYTES;
    const size = Math.ceil(bytes / step) * step;
    const at = this.#free.findLastIndex(({ length }) => length === size);
    const memory = this.#free[at] ?? Buffer.allocUnsafeSlow(size);
    if (at >= 0) {
      this.#free.splice(at, 1);
      this.#freeBytes -= size;
    }
    this.#lent.add(memory.buffer);
    return memory.subarray(0, bytes);
  }

  /**
   * Returns a buffer to the pool. Nothing may read it afterwards, because the next request overwrites it. Foreign and
   * already returned buffers are ignored.
   */
  give(frame: Uint8Array): void {
    const memory = Buffer.from(frame.buffer);
    if (!this.#lent.delete(frame.buffer) || memory.length > this.#limitBytes) return;
    this.#free.push(memory);
    this.#freeBytes += memory.length;
    // evict the oldest first, which drops sizes that are no longer used
    while (this.#freeBytes > this.#limitBytes) this.#freeBytes -= this.#free.shift()?.length ?? 0;
  }
}
