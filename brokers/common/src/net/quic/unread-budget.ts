/** Bytes that all connections of a listener together may have received and not yet processed, at least. */
const MIN_LISTENER_BYTES = 134_217_728;
/** What a connection may hold before its login. */
const BEFORE_LOGIN_BYTES = 1_048_576;
/** What a connection may hold after its login, in addition to one packet of the largest size. */
const SPARE_BYTES = 8_388_608;
/** A smaller chunk counts as this much, because each one is also an object on the heap. */
const MIN_CHUNK_BYTES = 256;

export interface UnreadHolder {
  readonly isLoggedIn: boolean;
  /** Closes the connection. Its bytes have already been released. */
  overflowed(reason: string): void;
}

export function chunkCost(chunk: Uint8Array): number {
  return Math.max(chunk.length, MIN_CHUNK_BYTES);
}

/**
 * Limits the unread bytes of a listener's connections. The QUIC library accepts data however little of it is read, so a
 * sender cannot be slowed down, only disconnected.
 */
export class UnreadBudget {
  readonly #connectionBytes: number;
  readonly #listenerBytes: number;
  readonly #held = new Map<UnreadHolder, number>();
  #total = 0;

  constructor(maxPacketBytes: number) {
    this.#connectionBytes = maxPacketBytes + SPARE_BYTES;
    this.#listenerBytes = Math.max(MIN_LISTENER_BYTES, 2 * this.#connectionBytes);
  }

  get total(): number {
    return this.#total;
  }

  /** Records what a connection holds now. If the listener is over its limit, closes the one that holds most. */
  set(holder: UnreadHolder, bytes: number): void {
    this.#total += bytes - (this.#held.get(holder) ?? 0);
    if (bytes === 0) this.#held.delete(holder);
    else this.#held.set(holder, bytes);
    const limit = holder.isLoggedIn ? this.#connectionBytes : BEFORE_LOGIN_BYTES;
    if (bytes > limit) this.#evict(holder, `more than ${limit} bytes from this client are waiting to be processed`);
    while (this.#total > this.#listenerBytes) {
      const [largest] = [...this.#held].reduce((a, b) => (b[1] > a[1] ? b : a));
      this.#evict(largest, `more than ${this.#listenerBytes} bytes from all clients are waiting to be processed`);
    }
  }

  #evict(holder: UnreadHolder, reason: string): void {
    this.#total -= this.#held.get(holder) ?? 0;
    this.#held.delete(holder);
    holder.overflowed(reason);
  }
}
