import { machineTime } from '../deletion-clock.ts';
import type { Clock } from '../world.ts';

/** Remembers when a check last succeeded, by both clocks, because the monotonic one stops while a machine sleeps. */
export class RecentCheck {
  readonly #clock: Clock;
  #at = { monotonic: Number.NEGATIVE_INFINITY, wall: 0 };
  #running: Promise<unknown> | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Call it when a check begins, and its result when the check has succeeded. */
  begin(): () => void {
    const at = { monotonic: this.#clock.monotonic(), wall: machineTime(this.#clock) };
    return () => {
      this.#at = at;
    };
  }

  /** Runs `check` if the last one is older. Concurrent callers share it. */
  within(maxAgeMs: number, check: () => Promise<unknown>): Promise<unknown> | undefined {
    const { monotonic, wall } = this.#at;
    const ageMs = Math.max(this.#clock.monotonic() - monotonic, Math.abs(machineTime(this.#clock) - wall));
    if (ageMs <= maxAgeMs) return undefined;
    this.#running ??= check().finally(() => {
      this.#running = undefined;
    });
    return this.#running;
  }
}
