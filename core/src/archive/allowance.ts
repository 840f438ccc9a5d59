import { settlesWithin } from '../runtime/async/timeout.ts';
import type { Clock } from '../runtime/world.ts';

const PER_INTERVAL = 10;
const MAX_WAIT_MS = 2000;

/** Limits the uploads and delays that bulk changes cause. The allowance of one interval may be used at once. */
export class Allowance {
  /** When there is some left, in monotonic ms. */
  availableAt: number = Number.NEGATIVE_INFINITY;
  /** Set while the store does not answer in time, so that an outage delays only one call. */
  isLate = false;
  readonly #clock: Clock;
  readonly #intervalMs: number;

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  spend(count: number): void {
    const from = Math.max(this.availableAt, this.#clock.monotonic() - this.#intervalMs);
    this.availableAt = from + (count * this.#intervalMs) / PER_INTERVAL;
  }

  /** If there is some left, starts `work` and waits briefly. */
  async waitFor(work: () => Promise<unknown>): Promise<void> {
    if (this.isLate || this.#clock.monotonic() < this.availableAt) return;
    this.spend(1);
    this.isLate = !(await settlesWithin(this.#clock, MAX_WAIT_MS, work()));
  }
}
