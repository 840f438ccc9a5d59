import type { Clock, Timer } from '../../runtime/world.ts';

/** Something that expires at a deadline, or earlier by an explicit call. */
export interface Expiring {
  expire(): void;
}

/** Deadlines are rounded up to ticks of this many milliseconds, so that many share one tick. */
const TICK_MS = 10;

/**
 * Runs any number of deadlines on one timer. The timer stays armed when none is left, because the next wait usually
 * starts immediately and can reuse it.
 */
export class Deadlines {
  readonly #clock: Clock;
  readonly #ticks = new Map<number, Set<Expiring>>();
  #timer: { readonly at: number; readonly handle: Timer } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** How many timers are armed: 0 or 1. */
  get timers(): number {
    return this.#timer === undefined ? 0 : 1;
  }

  /** Calls `expire` after `delayMs`, up to one tick later. @returns the tick, to be given to {@link remove}. */
  add(entry: Expiring, delayMs: number): number {
    const tick = Math.ceil((this.#clock.monotonic() + delayMs) / TICK_MS);
    const entries = this.#ticks.get(tick);
    if (entries === undefined) this.#ticks.set(tick, new Set([entry]));
    else entries.add(entry);
    this.#arm(tick);
    return tick;
  }

  remove(entry: Expiring, tick: number): void {
    const entries = this.#ticks.get(tick);
    if (entries === undefined) return;
    entries.delete(entry);
    if (entries.size === 0) this.#ticks.delete(tick);
  }

  close(): void {
    this.#timer?.handle.cancel();
    this.#timer = undefined;
  }

  #arm(tick: number): void {
    if (this.#timer !== undefined && this.#timer.at <= tick) return;
    this.#timer?.handle.cancel();
    const delay = Math.max(0, tick * TICK_MS - this.#clock.monotonic());
    this.#timer = { at: tick, handle: this.#clock.timer(delay, () => this.#fire()) };
  }

  #fire(): void {
    this.#timer = undefined;
    const now = this.#clock.monotonic() / TICK_MS;
    let nearest: number | undefined;
    for (const [tick, entries] of [...this.#ticks]) {
      if (tick <= now) {
        this.#ticks.delete(tick);
        for (const entry of entries) entry.expire();
      } else if (nearest === undefined || tick < nearest) {
        nearest = tick;
      }
    }
    if (nearest !== undefined) this.#arm(nearest);
  }
}
