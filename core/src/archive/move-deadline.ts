/**
 * Decides when a document must list the moves of topics with `archive.within`. Rounds begin on all nodes at multiples
 * of `within / 2`, so one document, written after a round's moves, covers all of them.
 */
import type { Clock, Timer } from '../runtime/world.ts';

/** When documents are written after a round begins, as fractions of `within`. The second is for late moves. */
const WRITE_AT = [1 / 4, 3 / 8];
/** Even later moves are collected for this fraction of `within`. */
const LATE_STEP = 1 / 12;
/** Moves that have missed their time, as after an outage, are collected for this fraction of `within`. */
const OVERDUE_STEP = 1 / 4;

/** The time from `wall` until a moved segment should be listed, given the time of its first record. */
export function listingDelayMs(firstAppendAt: number, withinMs: number, wall: number): number {
  const roundMs = withinMs / 2;
  // the owner's clock may be ahead
  const roundAt = Math.ceil(Math.min(firstAppendAt, wall) / roundMs) * roundMs;
  const planned = WRITE_AT.map((fraction) => roundAt + fraction * withinMs).find((at) => at > wall);
  if (planned !== undefined) return planned - wall;
  const leftMs = firstAppendAt + withinMs - wall;
  if (leftMs > 0) return Math.min(leftMs / 2, LATE_STEP * withinMs);
  return OVERDUE_STEP * withinMs - (wall % (OVERDUE_STEP * withinMs));
}

/** A timer for the earliest of several deadlines. */
export class MoveDeadline {
  isDue = false;
  readonly #clock: Clock;
  readonly #onDue: () => void;
  #next: { readonly at: number; readonly timer: Timer } | undefined;

  constructor(clock: Clock, onDue: () => void) {
    this.#clock = clock;
    this.#onDue = onDue;
  }

  /** Has no effect if an earlier deadline is set. */
  set(delayMs: number): void {
    const at = this.#clock.monotonic() + delayMs;
    if (this.#next !== undefined && this.#next.at <= at) return;
    this.#next?.timer.cancel();
    const timer = this.#clock.timer(delayMs, () => {
      this.isDue = true;
      this.#onDue();
    });
    this.#next = { at, timer };
  }

  clear(): void {
    this.#next?.timer.cancel();
    this.#next = undefined;
    this.isDue = false;
  }
}
