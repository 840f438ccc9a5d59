import type { Deadlines, Expiring } from './deadlines.ts';

/** The waiters of one shard. */
export class WaitSet {
  /** Most shards have at most one waiter, and a Set reallocates as they come and go. */
  #first: Expiring | undefined;
  #others: Set<Expiring> | undefined;

  add(waiter: Expiring): void {
    if (this.#first === undefined && !this.#others?.size) this.#first = waiter;
    else if (waiter !== this.#first) this.#others = (this.#others ?? new Set()).add(waiter);
  }

  delete(waiter: Expiring): void {
    if (waiter === this.#first) this.#first = undefined;
    else this.#others?.delete(waiter);
  }

  /** Wakes all waiters. Each checks for itself whether it has new data. */
  wake(): void {
    this.#first?.expire();
    if (this.#others?.size) for (const waiter of this.#others) waiter.expire();
  }
}

/**
 * One call that waits on one or more shards. It ends on a wake-up, its deadline or its signal, whichever comes first.
 */
export class Waiter implements Expiring {
  readonly done: Promise<void>;
  readonly #sets: readonly WaitSet[];
  readonly #deadlines: Deadlines;
  readonly #tick: number | undefined;
  #resolve: (() => void) | undefined;

  constructor(sets: readonly WaitSet[], deadlines: Deadlines, maxWaitMs: number, signal: AbortSignal | undefined) {
    this.#sets = signal === undefined ? sets : [...sets, waitersOf(signal)];
    this.#deadlines = deadlines;
    this.done = new Promise((resolve) => {
      this.#resolve = resolve;
    });
    for (const set of this.#sets) set.add(this);
    this.#tick = Number.isFinite(maxWaitMs) ? deadlines.add(this, maxWaitMs) : undefined;
    if (signal?.aborted) this.expire();
  }

  expire(): void {
    if (this.#resolve === undefined) return;
    for (const set of this.#sets) set.delete(this);
    if (this.#tick !== undefined) this.#deadlines.remove(this, this.#tick);
    this.#resolve();
    this.#resolve = undefined;
  }
}

/**
 * One permanent abort listener per signal. A reader waits with the same signal repeatedly, and adding and removing
 * listeners is slow.
 */
const bySignal = new WeakMap<AbortSignal, WaitSet>();

function waitersOf(signal: AbortSignal): WaitSet {
  const known = bySignal.get(signal);
  if (known !== undefined) return known;
  const waiters = new WaitSet();
  bySignal.set(signal, waiters);
  signal.addEventListener('abort', () => waiters.wake(), { once: true });
  return waiters;
}
