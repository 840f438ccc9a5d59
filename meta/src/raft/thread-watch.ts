import type { Clock, Timer } from '@robustmq/core';

export const HEARTBEAT_MS = 1000;
const MAX_MISSED = 5;

/**
 * Detects that a member's thread is blocked, which the thread cannot report itself. It counts missed heartbeats instead
 * of elapsed time, so that a pause of the whole process is not mistaken for a blocked thread.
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
