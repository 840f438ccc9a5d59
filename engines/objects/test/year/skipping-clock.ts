export const MINUTE = 60_000;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;

/** Shorter timers belong to work in progress, such as a flush. Heartbeats and periodic loops have longer ones. */
const WORK_TIMER_MS = 300;
/** Retries during an outage never stop. */
const MAX_SETTLE_MS = 3000;

/**
 * A virtual clock that can skip idle time. To the nodes, a skip looks as if all machines had been suspended: every
 * timer that became due fires once, late. Periodic work therefore runs less often than configured, never more often.
 */
export class SkippingClock {
  readonly #random;
  #now = 0;
  /** Sorted by `at`. */
  readonly #timers = [];

  constructor(random) {
    this.#random = random;
  }

  monotonic(): number {
    return this.#now;
  }

  wall(): number {
    return 1_700_000_000_000 + this.#now;
  }

  get pending(): number {
    return this.#timers.length;
  }

  timer(delayMs: number, run: () => void) {
    const timer = { at: this.#now + Math.max(0, delayMs), isWork: delayMs < WORK_TIMER_MS, run };
    this.#timers.splice(this.#timers.findLastIndex(({ at }) => at <= timer.at) + 1, 0, timer);
    const cancel = () => {
      const index = this.#timers.indexOf(timer);
      if (index >= 0) this.#timers.splice(index, 1);
    };
    return { cancel };
  }

  /** Finishes the work in progress, jumps to the monotonic time `to`, and runs the work that is then due. */
  async skipTo(to: number): Promise<void> {
    await this.#settle();
    this.#now = Math.max(this.#now, to);
    // real loops are out of step with each other
    for (const timer of this.#timers.filter(({ at }) => at <= this.#now))
      Object.assign(timer, { at: this.#now + Math.floor(this.#random.next() * WORK_TIMER_MS), isWork: true });
    this.#timers.sort((a, b) => a.at - b.at);
    await this.#settle();
  }

  /** Lets time pass without skipping. */
  advance(ms: number): Promise<void> {
    const until = this.#now + ms;
    return this.#fireWhile(() => this.#timers[0].at <= until);
  }

  /** Lets time pass until the promise settles. @throws if that takes ten minutes */
  async run(promise) {
    let isSettled = false;
    const settled = () => {
      isSettled = true;
    };
    promise.then(settled, settled);
    const until = this.#now + 10 * MINUTE;
    await this.#fireWhile(() => !isSettled && this.#now < until);
    if (!isSettled) throw new Error('the call does not return');
    return promise;
  }

  #settle(): Promise<void> {
    const until = this.#now + MAX_SETTLE_MS;
    return this.#fireWhile(() => this.#now < until && this.#timers.some(({ isWork }) => isWork));
  }

  async #fireWhile(isWanted: () => boolean): Promise<void> {
    for (await turn(); this.#timers.length > 0 && isWanted(); await turn()) {
      this.#now = Math.max(this.#now, this.#timers[0].at);
      while (this.#timers[0]?.at <= this.#now) this.#timers.shift().run();
    }
  }
}

function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
