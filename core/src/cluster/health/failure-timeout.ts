import type { Clock } from '../../runtime/world.ts';

export const DEFAULT_FAILURE_TIMEOUT_MS = 2000;
/** The timeout never exceeds this multiple of the setting, so that a failover stays quick. */
export const MAX_TIMEOUT_FACTOR = 3;
/** How long a late heartbeat keeps the timeout raised. */
const GAP_RETENTION_MS = 60_000;

/**
 * How long the other nodes should wait for this node's next heartbeat: the setting, or twice the longest recent gap
 * between two heartbeats. An overloaded node thereby asks for more time before it is declared down.
 */
export class FailureTimeout {
  readonly settingMs: number;
  readonly #clock: Clock;
  readonly #isStarting: () => boolean;
  #gaps: { readonly at: number; readonly ms: number }[] = [];
  #lastHeartbeatAt: number | undefined;

  constructor(settingMs: number, clock: Clock, isStarting: () => boolean) {
    this.settingMs = settingMs;
    this.#clock = clock;
    this.#isStarting = isStarting;
  }

  get ms(): number {
    const longest = this.#gaps[0]?.ms ?? 0;
    const wanted = this.#isStarting() ? Number.POSITIVE_INFINITY : Math.ceil(2 * longest);
    return Math.min(Math.max(wanted, this.settingMs), MAX_TIMEOUT_FACTOR * this.settingMs);
  }

  /** Call this when Meta has stored a heartbeat. */
  beat(): void {
    const now = this.#clock.monotonic();
    const ms = now - (this.#lastHeartbeatAt ?? now);
    // longest first: a gap that is older and shorter than this one can never be the longest again
    this.#gaps = [...this.#gaps.filter((gap) => gap.ms > ms && now - gap.at < GAP_RETENTION_MS), { at: now, ms }];
    this.#lastHeartbeatAt = this.#isStarting() ? undefined : now;
  }
}
