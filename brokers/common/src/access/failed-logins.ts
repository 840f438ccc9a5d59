import type { Clock } from '@robustmq/core';
import { lruCache, sleep } from '@robustmq/core/internal/runtime';

/** Each failed login from an address is delayed by this much more than the previous one, up to `MAX_DELAY_MS`. */
const DELAY_STEP_MS = 100;
const MAX_DELAY_MS = 3000;
const FAILURE_TTL_MS = 60_000;
const MAX_HOSTS = 10_000;

/** Slows down password guessing. Successful logins are never delayed. */
export class FailedLogins {
  readonly #clock: Clock;
  /** Recent failures by client address, least recently failed first. */
  readonly #byHost = lruCache<string, { count: number; until: number }>(MAX_HOSTS);

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a failed login, and resolves when the delayed response may be sent. */
  pause(host: string): Promise<void> {
    const now = this.#clock.monotonic();
    const known = this.#byHost.get(host);
    const count = known !== undefined && known.until > now ? known.count + 1 : 1;
    this.#byHost.set(host, { count, until: now + FAILURE_TTL_MS });
    return sleep({ clock: this.#clock }, Math.min(count * DELAY_STEP_MS, MAX_DELAY_MS));
  }
}
