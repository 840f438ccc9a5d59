/**
 * The clock for age-based deletion. A system clock that is months ahead (a dead battery, or before NTP has
 * synchronized) would expire all data at once. This clock follows the system clock, but makes no large jump forward
 * until an operator confirms that the time is correct.
 */
import type { Clock } from './world.ts';

/** The wall time against which age-based deletion is evaluated. The stored timestamps come from {@link timeToStore}. */
export function deletionTime(clock: Clock): number {
  return clock.deletion?.() ?? clock.wall();
}

/**
 * The wall time to store with data that is later deleted by age. With a system clock that is years behind, as before
 * NTP has synchronized, the data would expire as soon as the clock was corrected.
 */
export function timeToStore(clock: Clock): number {
  return clock.dated?.() ?? clock.wall();
}

/**
 * For code that both stores timestamps and deletes by them. Never far ahead of or behind the time when the data was
 * last in use.
 */
export function trustedTime(clock: Clock): number {
  if (clock.trusted !== undefined) return clock.trusted();
  // read first, so that a tick between the two readings does not look like a clock that is ahead
  const wall = clock.wall();
  const deletion = deletionTime(clock);
  return deletion < wall ? deletion : timeToStore(clock);
}

/** The system clock's time, even if the cluster has outvoted it. */
export function machineTime(clock: Clock): number {
  return clock.machine?.() ?? clock.wall();
}

export interface HeldDeletion {
  /** The time used for deletion. */
  readonly trusted: number;
  readonly wall: number;
}

export class DeletionClock implements Clock {
  readonly #clock: Clock;
  readonly #maxStepMs: number;
  /** The latest trusted wall time, and the monotonic time at that moment. */
  #trusted: number;
  #at: number;

  /** `lastSeen` is the last known wall time at which the data was in use. */
  constructor(clock: Clock, options: { readonly lastSeen: number | undefined; readonly maxStepMs: number }) {
    this.#clock = clock;
    this.#maxStepMs = options.maxStepMs;
    this.#trusted = options.lastSeen ?? clock.wall();
    this.#at = clock.monotonic();
  }

  monotonic(): number {
    return this.#clock.monotonic();
  }

  wall(): number {
    return this.#clock.wall();
  }

  timer(delayMs: number, run: () => void): ReturnType<Clock['timer']> {
    return this.#clock.timer(delayMs, run);
  }

  deletion(): number {
    const expected = this.#expected;
    const wall = this.#clock.wall();
    if (wall - expected > this.#maxStepMs) return expected;
    // a clock that is behind is harmless for deletion, but is not trusted: correcting it would look like a large jump
    if (wall > expected) this.#trust(wall);
    return wall;
  }

  dated(): number {
    return Math.max(this.#clock.wall(), this.#expected);
  }

  /** Set while the system clock is too far ahead to be used for deletion. */
  get held(): HeldDeletion | undefined {
    const trusted = this.deletion();
    const wall = this.#clock.wall();
    return wall - trusted > this.#maxStepMs ? { trusted, wall } : undefined;
  }

  /** Call when an operator has confirmed that the system clock is correct. */
  accept(): void {
    this.#trust(this.#clock.wall());
  }

  get #expected(): number {
    return this.#trusted + this.#clock.monotonic() - this.#at;
  }

  #trust(wall: number): void {
    this.#trusted = wall;
    this.#at = this.#clock.monotonic();
  }
}
