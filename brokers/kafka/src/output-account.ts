/** The minimum fetch allowance, however much output is pending. */
const MIN_FETCH_BYTES = 64 * 1024;

/**
 * Tracks the record bytes that were read for clients but have not left the process, across all connections. Nothing
 * waits on it, so a client that never reads its socket cannot block others. Instead, each fetch may use half of the
 * remaining capacity.
 */
export class OutputAccount {
  readonly #limit: number;
  #held = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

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
  }

  release(bytes: number): void {
    this.#held -= bytes;
    if (this.#held < 0) throw new Error('more output released than held');
  }
}
