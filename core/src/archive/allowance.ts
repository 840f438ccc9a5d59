import { RateLimiter } from '../runtime/async/rate-limiter.ts';
import { settlesWithin } from '../runtime/async/timeout.ts';
import type { Clock } from '../runtime/world.ts';

const PER_INTERVAL = 10;
const MAX_WAIT_MS = 2000;

/** Limits the uploads and delays that bulk changes cause. The allowance of one interval may be used at once. */
export class Allowance {
  /** Set while the store does not answer in time, so that an outage delays only one call. */
  isLate = false;
  readonly #clock: Clock;
  readonly #limiter: RateLimiter;

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#limiter = new RateLimiter(clock, { rate: PER_INTERVAL, intervalMs });
  }

  /** When there is some left, in monotonic ms. */
  get availableAt(): number {
    return this.#limiter.paidAt;
  }

  spend(count: number): void {
    this.#limiter.take(count);
  }

  /** If there is some left, starts `work` and waits briefly. */
  async waitFor(work: () => Promise<unknown>): Promise<void> {
    if (this.isLate || this.#clock.monotonic() < this.availableAt) return;
    this.spend(1);
    this.isLate = !(await settlesWithin(this.#clock, MAX_WAIT_MS, work()));
  }
}
