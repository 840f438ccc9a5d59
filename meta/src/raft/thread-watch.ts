import type { Clock, Timer } from '@robustmq/core';

export const HEARTBEAT_MS = 1000;
const MAX_MISSED = 5;

/**
 * Notices that a member's thread is blocked, which it cannot report itself. Counts rounds instead of time, so a pause
 * of the whole process does not count.
 */
export class ThreadWatch {
  readonly #clock: Clock;
  #missed = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isBlocked(): boolean {
    return this.#missed >= MAX_MISSED;
  }

  /** The thread has sent a heartbeat. The first one starts the watch. */
  beat(): void {
    this.#missed = 0;
    if (this.#timer === undefined) this.#scheduleCheck();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #scheduleCheck(): void {
    this.#timer = this.#clock.timer(HEARTBEAT_MS, () => {
      this.#missed++;
      this.#scheduleCheck();
    });
  }
}
