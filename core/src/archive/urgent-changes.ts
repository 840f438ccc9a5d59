/** Changes of topics that a restore must not miss, such as a deletion. They get a manifest ahead of the schedule. */
import { Condition } from '../async/condition.ts';
import { settlesWithin } from '../async/timeout.ts';
import type { Clock } from '../world.ts';

/** Limits the cost of deleting many topics. The allowance of one interval may be used at once. */
const PER_INTERVAL = 10;
const MAX_WAIT_MS = 2000;

export class UrgentChanges {
  /** The Meta revision of the newest one. */
  revision = 0;
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #changed = new Condition();
  #listedUpTo = 0;
  #nextWriteAt = Number.NEGATIVE_INFINITY;
  #nextWaitAt = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, intervalMs: number) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  /** When a manifest should be written, in monotonic ms. */
  get dueAt(): number {
    return this.revision > this.#listedUpTo ? this.#nextWriteAt : Number.POSITIVE_INFINITY;
  }

  wrote(documents: number): void {
    this.#nextWriteAt = this.#spend(this.#nextWriteAt, documents);
  }

  /** Call when a manifest of any node has the changes up to this revision. */
  listed(revision = 0): void {
    this.#listedUpTo = Math.max(this.#listedUpTo, revision);
    this.#changed.notifyAll();
  }

  /** Waits briefly for a manifest with the changes so far, unless the allowance is used up. */
  async wait(): Promise<void> {
    const { revision } = this;
    if (revision <= this.#listedUpTo || this.#clock.monotonic() < this.#nextWaitAt) return;
    this.#nextWaitAt = this.#spend(this.#nextWaitAt, 1);
    let isLate = false;
    const listed = this.#changed.until(() => isLate || revision <= this.#listedUpTo);
    isLate = !(await settlesWithin(this.#clock, MAX_WAIT_MS, listed));
    // a store that is down delays one request per interval
    if (isLate) this.#nextWaitAt = this.#clock.monotonic() + this.#intervalMs;
    this.#changed.notifyAll();
  }

  #spend(nextAt: number, count: number): number {
    return Math.max(nextAt, this.#clock.monotonic() - this.#intervalMs) + (count * this.#intervalMs) / PER_INTERVAL;
  }
}
