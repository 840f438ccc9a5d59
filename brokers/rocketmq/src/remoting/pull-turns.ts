import type { Clock, Timer } from '@robustmq/core';

/** What a pull holds while it reads: the records, and the response made from them. */
const READ_BYTES = 512 * 1024;
/** A client with less unread output counts as keeping up. */
const MIN_BACKLOG_BYTES = 65_536;
/** A read from a slow store delays the connection's next pull for this long at most. */
const TURN_MS = 250;

/** The running reads and unread output of all connections. */
export class ResponsePool {
  readonly limit: number;
  /** The connections that may hold something. */
  readonly holders: Set<{ readonly bytes: number }> = new Set();

  constructor(limit: number) {
    this.limit = limit;
  }

  readonly used = (): number => {
    let used = 0;
    for (const holder of this.holders)
      if (holder.bytes === 0) this.holders.delete(holder);
      else used += holder.bytes;
    return used;
  };
}

/**
 * While the pool is full, a connection's pulls read one at a time, each after its client has received the previous
 * response. A connection never waits for another, so a client that stops reading delays only itself.
 */
export class PullTurns {
  readonly #pool: ResponsePool;
  readonly #clock: Clock;
  readonly #backlog: () => number;
  readonly #waiting: (() => void)[] = [];
  #reads = 0;
  #startedAt = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(pool: ResponsePool, clock: Clock, backlog: () => number) {
    this.#pool = pool;
    this.#clock = clock;
    this.#backlog = backlog;
  }

  get bytes(): number {
    return this.#backlog() + this.#reads * READ_BYTES;
  }

  /** Whether the client must read its output before it gets more. */
  get isFull(): boolean {
    return this.#backlog() > MIN_BACKLOG_BYTES && this.#pool.used() >= this.#pool.limit;
  }

  /** Resolves when the pull may read. Call {@link leave} afterwards. */
  enter(): Promise<void> {
    const turn = new Promise<void>((resolve) => this.#waiting.push(resolve));
    this.update();
    return turn;
  }

  leave(): void {
    this.#reads--;
  }

  /** Call after a response was written, and when the socket has drained. */
  update(): void {
    while (this.#waiting.length > 0 && this.#mayRead()) {
      this.#reads++;
      this.#startedAt = this.#clock.monotonic();
      this.#waiting.shift()?.();
    }
    if (this.#isStopped) return;
    this.#pool.holders.add(this);
    if (this.#waiting.length === 0) return;
    this.#timer ??= this.#clock.timer(TURN_MS, () => {
      this.#timer = undefined;
      this.update();
    });
  }

  /** Ends all waits. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#pool.holders.delete(this);
    this.update();
  }

  #mayRead(): boolean {
    const isReading = this.#reads > 0 && this.#clock.monotonic() - this.#startedAt < TURN_MS;
    if (this.#isStopped || (!isReading && this.#backlog() <= MIN_BACKLOG_BYTES)) return true;
    this.#pool.holders.add(this);
    return this.#pool.used() < this.#pool.limit;
  }
}
