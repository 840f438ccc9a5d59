import type { Clock } from '../../runtime/world.ts';

/** Shorter periods count as this long, so that a burst is not mistaken for a sustained rate. */
const MIN_PERIOD_MS = 1000;
const WINDOW_MS = 10_000;

/** How fast a shard consumes offsets: the higher of the rates in the current and the previous window. */
export class OffsetRate {
  readonly #clock: Pick<Clock, 'monotonic'>;
  #since = 0;
  #from: number | undefined;
  #previousRate = 0;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  /** Offsets per ms, given that the next offset is now `next`. */
  at(next: number): number {
    const now = this.#clock.monotonic();
    if (this.#from === undefined) {
      this.#from = next;
      this.#since = now;
    }
    const rate = (next - this.#from) / Math.max(now - this.#since, MIN_PERIOD_MS);
    const fastest = Math.max(rate, this.#previousRate);
    if (now - this.#since >= WINDOW_MS) {
      this.#previousRate = rate;
      this.#since = now;
      this.#from = next;
    }
    return fastest;
  }
}
