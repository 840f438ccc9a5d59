import type { EngineHealth } from '../engine.ts';
import type { Clock, Timer } from '../runtime/world.ts';

/**
 * How often a changed health detail is logged. The detail changes with each failed request, so the first is logged
 * immediately and then only the latest at this interval.
 */
const LOG_INTERVAL_MS = 10_000;

/** Tracks the latest health report of an engine. */
export class EngineHealthTracker {
  last: EngineHealth = { status: 'ok', detail: '' };
  readonly #clock: Clock;
  readonly #log: (health: EngineHealth) => void;
  readonly #listeners: ((health: EngineHealth) => void)[] = [];
  #logged = this.last;
  #logTimer: Timer | undefined;

  /** @param log called immediately for each new status, and at intervals for new reasons */
  constructor(clock: Clock, log: (health: EngineHealth) => void) {
    this.#clock = clock;
    this.#log = log;
  }

  report({ status, detail, needsRestart, isEmptied, warnings }: EngineHealth): void {
    this.last = {
      status,
      detail,
      ...(status === 'failed' && needsRestart === true && { needsRestart }),
      ...(status === 'failed' && isEmptied === true && { isEmptied }),
      ...(Array.isArray(warnings) && { warnings }),
    };
    for (const listener of this.#listeners) listener(this.last);
    if (status !== this.#logged.status) {
      this.close();
      this.#logNow();
    }
    if (status !== 'ok') this.#logTimer ??= this.#clock.timer(LOG_INTERVAL_MS, () => this.#logIfChanged());
  }

  listen(listener: (health: EngineHealth) => void): void {
    this.#listeners.push(listener);
  }

  close(): void {
    this.#logTimer?.cancel();
    this.#logTimer = undefined;
  }

  #logIfChanged(): void {
    this.#logTimer = undefined;
    if (reasonOf(this.last) === reasonOf(this.#logged)) return;
    this.#logNow();
    this.#logTimer = this.#clock.timer(LOG_INTERVAL_MS, () => this.#logIfChanged());
  }

  #logNow(): void {
    this.#logged = this.last;
    this.#log(this.last);
  }
}

/** Masks file names, numbers and times, so that they do not count as a new reason. */
function reasonOf({ detail }: EngineHealth): string {
  return detail.replace(/[\w-]*\d[\w-]*/g, '#');
}
