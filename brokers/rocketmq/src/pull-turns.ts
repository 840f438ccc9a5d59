import type { Clock, Timer } from '@robustmq/core';
import { MIN_BACKLOG_BYTES, type ResponsePool } from './response-pool.ts';

/** What a pull holds while it reads: the records, and the response made from them. */
const READ_BYTES = 512 * 1024;
/** How often waiting pulls check whether other connections have freed the pool. */
const RECHECK_MS = 250;

interface Lane {
  readonly waiting: ((leave: () => void) => void)[];
  reads: number;
}

/**
 * While the pool is full, a connection's pulls read one at a time from each engine instance, after its client has
 * received the previous response. A client that stops reading therefore delays only itself.
 */
export class PullTurns {
  readonly #pool: ResponsePool;
  readonly #clock: Clock;
  readonly #backlog: () => number;
  /** By engine instance. */
  readonly #lanes = new Map<string, Lane>();
  #reads = 0;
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

  /** Resolves when the pull may read, with a function that ends its turn. */
  enter(instance: string): Promise<() => void> {
    const lane = this.#lanes.get(instance) ?? { waiting: [], reads: 0 };
    this.#lanes.set(instance, lane);
    const turn = new Promise<() => void>((resolve) => lane.waiting.push(resolve));
    this.update();
    return turn;
  }

  /** Call after a response was written, and when the socket has drained. */
  update(): void {
    let isWaiting = false;
    for (const lane of this.#lanes.values()) {
      while (lane.waiting.length > 0 && this.#mayRead(lane)) {
        this.#count(lane, 1);
        lane.waiting.shift()?.(() => this.#count(lane, -1));
      }
      isWaiting ||= lane.waiting.length > 0;
    }
    if (this.#isStopped || this.bytes === 0) this.#pool.holders.delete(this);
    else this.#pool.holders.add(this);
    if (!isWaiting) return;
    this.#timer ??= this.#clock.timer(RECHECK_MS, () => {
      this.#timer = undefined;
      this.update();
    });
  }

  /** Ends all waits. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    this.update();
  }

  #count(lane: Lane, reads: number): void {
    lane.reads += reads;
    this.#reads += reads;
  }

  #mayRead(lane: Lane): boolean {
    if (this.#isStopped || (lane.reads === 0 && this.#backlog() <= MIN_BACKLOG_BYTES)) return true;
    this.#pool.holders.add(this);
    return this.#pool.used() < this.#pool.limit;
  }
}
