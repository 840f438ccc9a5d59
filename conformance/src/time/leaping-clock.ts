import { type Clock, systemClock, type Timer } from '@robustmq/core';

const machine = { Date, setTimeout, setInterval, clearTimeout, clearInterval, now: performance.now.bind(performance) };

/**
 * A clock that follows the machine's but can jump ahead by days, firing the timers that fall due. Until
 * {@link LeapingClock.end}, `Date`, `performance.now` and the global timers jump with it, for engines that use them
 * instead of `ctx.clock`.
 */
export class LeapingClock implements Clock {
  readonly #waiting = new Map<unknown, PendingTimer>();
  #aheadMs = 0;
  #setBackMs = 0;

  constructor() {
    globalThis.Date = new Proxy(machine.Date, {
      construct: (target, given, made) => Reflect.construct(target, given.length === 0 ? [this.wall()] : given, made),
      get: (target, name) => (name === 'now' ? () => this.wall() : Reflect.get(target, name)),
    });
    performance.now = () => this.monotonic();
    globalThis.setTimeout = this.#trackTimers(machine.setTimeout, true);
    globalThis.setInterval = this.#trackTimers(machine.setInterval, false);
    for (const name of ['clearTimeout', 'clearInterval'] as const)
      globalThis[name] = (timer) => {
        this.#waiting.delete(timer);
        machine[name](timer);
      };
  }

  #trackTimers<Start extends typeof setTimeout | typeof setInterval>(start: Start, isOnce: boolean): Start {
    return new Proxy(start, {
      apply: (target, self, [run, delayMs = 1, ...given]) => {
        const fire = (): void => {
          if (isOnce) clearTimeout(timer);
          run(...given);
        };
        const timer = Reflect.apply(target, self, [fire, delayMs]);
        this.#waiting.set(timer, { due: this.monotonic() + delayMs, fire });
        return timer;
      },
    });
  }

  end(): void {
    const { now, ...globals } = machine;
    Object.assign(globalThis, globals);
    performance.now = now;
  }

  monotonic(): number {
    return machine.now() + this.#aheadMs;
  }

  wall(): number {
    return machine.Date.now() + this.#aheadMs - this.#setBackMs;
  }

  timer(delayMs: number, run: () => void): Timer {
    return systemClock.timer(delayMs, run);
  }

  /**
   * Jumps ahead. Timers set during the jump count from its end, so a timer that repeats every second fires once, not a
   * day's worth of times.
   */
  leap(ms: number): void {
    this.#aheadMs += ms;
    const due = [...this.#waiting].filter(([, { due }]) => due <= this.monotonic());
    // one timer may cancel another
    for (const [timer, { fire }] of due.sort(([, a], [, b]) => a.due - b.due)) if (this.#waiting.has(timer)) fire();
  }

  /** Sets the wall clock back, as an administrator might. No timer fires. */
  setBack(ms: number): void {
    this.#setBackMs += ms;
  }
}

interface PendingTimer {
  readonly due: number;
  fire(): void;
}
