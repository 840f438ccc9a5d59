/** Bytes that all logged-in connections of a listener together may have received and not yet processed, at least. */
const MIN_LISTENER_BYTES = 134_217_728;
/** What a connection may hold before its login. */
const BEFORE_LOGIN_BYTES = 1_048_576;
/** What all connections without a login may hold together. */
const ALL_BEFORE_LOGIN_BYTES = 33_554_432;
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
  /** Separate, so that clients without a login cannot get others disconnected. */
  readonly #beforeLogin = new Pool(BEFORE_LOGIN_BYTES, ALL_BEFORE_LOGIN_BYTES, 'clients without a login');
  readonly #loggedIn: Pool;

  constructor(maxPacketBytes: number) {
    const connectionBytes = maxPacketBytes + SPARE_BYTES;
    this.#loggedIn = new Pool(connectionBytes, Math.max(MIN_LISTENER_BYTES, 2 * connectionBytes), 'all clients');
  }

  get total(): number {
    return this.#beforeLogin.total + this.#loggedIn.total;
  }

  /** Records what a connection holds now, and closes connections if a limit is exceeded. */
  set(holder: UnreadHolder, bytes: number): void {
    if (holder.isLoggedIn) this.#beforeLogin.release(holder);
    (holder.isLoggedIn ? this.#loggedIn : this.#beforeLogin).set(holder, bytes);
  }
}

/** Connections that share a limit. When they exceed it, the one that holds most is closed. */
class Pool {
  total = 0;
  readonly #connectionBytes: number;
  readonly #poolBytes: number;
  readonly #name: string;
  readonly #held = new Map<UnreadHolder, number>();

  constructor(connectionBytes: number, poolBytes: number, name: string) {
    this.#connectionBytes = connectionBytes;
    this.#poolBytes = poolBytes;
    this.#name = name;
  }

  set(holder: UnreadHolder, bytes: number): void {
    this.total += bytes - (this.#held.get(holder) ?? 0);
    if (bytes === 0) this.#held.delete(holder);
    else this.#held.set(holder, bytes);
    if (bytes > this.#connectionBytes) this.#evict(holder, this.#connectionBytes, 'this client');
    while (this.total > this.#poolBytes) {
      const [largest] = [...this.#held].reduce((a, b) => (b[1] > a[1] ? b : a));
      this.#evict(largest, this.#poolBytes, this.#name);
    }
  }

  release(holder: UnreadHolder): void {
    this.total -= this.#held.get(holder) ?? 0;
    this.#held.delete(holder);
  }

  #evict(holder: UnreadHolder, limit: number, senders: string): void {
    this.release(holder);
    holder.overflowed(`more than ${limit} bytes from ${senders} are waiting to be processed`);
  }
}
