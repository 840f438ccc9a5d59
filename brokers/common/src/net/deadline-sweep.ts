import type { Clock, Timer } from '@robustmq/core';
import { TickBudget } from './tick-budget.ts';

/** A deadline that may change at any time without notifying the sweep. */
export interface Deadline {
  /** On the monotonic clock; `Infinity` for never. */
  readonly dueAt: number;
  expired(): void;
}

/** Expiries are spread over ticks, because thousands of connections that arrived together also expire together. */
const MAX_EXPIRED_PER_TICK = 16;

/**
 * One timer for the deadlines of all connections. Checking each once per interval avoids resetting a timer for every
 * packet.
 */
export class DeadlineSweep {
  readonly #clock: Clock;
  readonly #intervalMs: number;
  readonly #deadlines = new Set<Deadline>();
  readonly #expiring = new TickBudget(MAX_EXPIRED_PER_TICK);
  #timer: Timer | undefined;

  constructor(clock: Clock, intervalMs = 500) {
    this.#clock = clock;
    this.#intervalMs = intervalMs;
  }

  add(deadline: Deadline): void {
    this.#deadlines.add(deadline);
    this.#timer ??= this.#clock.timer(this.#intervalMs, () => this.#sweep());
  }

  delete(deadline: Deadline): void {
    this.#deadlines.delete(deadline);
    if (this.#deadlines.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** Checks the deadline again, because it may have moved while this call was queued. */
  #expire(deadline: Deadline): void {
    if (this.#deadlines.has(deadline) && deadline.dueAt <= this.#clock.monotonic()) deadline.expired();
  }

  #sweep(): void {
    this.#timer = undefined;
    const now = this.#clock.monotonic();
    for (const deadline of this.#deadlines) if (deadline.dueAt <= now) this.#expiring.run(() => this.#expire(deadline));
    if (this.#deadlines.size > 0) this.#timer ??= this.#clock.timer(this.#intervalMs, () => this.#sweep());
  }
}
