import { FramePool } from '@robustmq/core/internal/runtime';

/** Each connection has one buffer of this size, and borrows larger ones while it receives a large message. */
const OWN_BYTES = 64 * 1024;
const POOLED_BYTES = 1024 * 1024;
/** If a connection uses more without a pause between messages, the oldest are left to the garbage collector. */
const MAX_POOLED_BUFFERS = 8;
const MAX_FREE_BYTES = 16 * 1024 * 1024;

/** The memory for received data, shared by all connections of this thread. */
export const receivePool: FramePool = new FramePool(MAX_FREE_BYTES);

/** The memory that a socket reads into. Each read continues where the previous one ended, until {@link reset}. */
export class ReadBuffers {
  readonly #own = Buffer.allocUnsafeSlow(OWN_BYTES);
  #pooled: Buffer[] = [];
  /** The space for the next read. It is never empty. */
  room: Buffer = this.#own;

  /** Reports a read into {@link room}. @returns the bytes that were read */
  filled(bytes: number): Buffer {
    const { room } = this;
    this.room = bytes < room.length ? room.subarray(bytes) : this.#borrow();
    return room.subarray(0, bytes);
  }

  /** Call when nothing refers to the bytes read so far. They will be overwritten. */
  reset(): void {
    this.room = this.#own;
    if (this.#pooled.length === 0) return;
    for (const buffer of this.#pooled) receivePool.give(buffer);
    this.#pooled = [];
  }

  #borrow(): Buffer {
    const buffer = receivePool.take(POOLED_BYTES);
    if (this.#pooled.push(buffer) > MAX_POOLED_BUFFERS) this.#pooled.shift();
    return buffer;
  }
}
