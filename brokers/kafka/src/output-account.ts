import { FramePool, MIN_POOLED_BYTES } from '@robustmq/core/internal/runtime';

/** Enough for the responses and the read-ahead of a few fast consumers. */
const MAX_FREE_BYTES = 64 * 1024 * 1024;
/** The minimum fetch allowance, however much output is pending. */
const MIN_FETCH_BYTES = 64 * 1024;

/**
 * Tracks the record bytes that were read for clients but have not left the process, across all connections. Nothing
 * waits on it, so a client that never reads its socket cannot block others. Instead, each fetch may use half of the
 * remaining capacity.
 */
export class OutputAccount {
  /** The memory that fetches read into. Its free buffers take only what the responses leave of the limit. */
  readonly pool: FramePool;
  readonly #limit: number;
  #held = 0;

  constructor(limit: number) {
    this.#limit = limit;
    this.pool = new FramePool(MAX_FREE_BYTES, () => limit - this.#held);
  }

  /** Memory for a read from a store, which shares no buffer because it may outlive its request. */
  readonly allocate = (bytes: number): Buffer =>
    bytes < MIN_POOLED_BYTES ? Buffer.allocUnsafeSlow(bytes) : this.pool.take(bytes);

  get held(): number {
    return this.#held;
  }

  /**
   * A fetch returns at least one batch, so the limit can be passed. A connection that holds records then starts no
   * request until they are sent.
   */
  get isFull(): boolean {
    return this.#held >= this.#limit;
  }

  /** How many more bytes a fetch may read that already holds `own`. Negative if others have read a lot meanwhile. */
  allowance(own = 0): number {
    return Math.max(MIN_FETCH_BYTES, Math.floor((this.#limit - this.#held + own) / 2)) - own;
  }

  hold(bytes: number): void {
    this.#held += bytes;
    this.pool.trim();
  }

  release(bytes: number): void {
    this.#held -= bytes;
    if (this.#held < 0) throw new Error('more output released than held');
  }
}
