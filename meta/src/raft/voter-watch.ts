import type { Clock } from '@robustmq/core';

/** The most that one observation adds, so that a pause of this process or a jump of its clock does not count. */
const MAX_STEP_MS = 1000;

/** Measures how long each voter has been silent. Every member does, so that a new leader need not start again. */
export class VoterWatch {
  readonly #clock: Clock;
  #silentMs = new Map<number, number>();
  #observedAt: number;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#observedAt = clock.monotonic();
  }

  /** Time without a leader does not count, because this member may be the one that is cut off. */
  observe(silent: readonly number[], hasLeader: boolean): void {
    const now = this.#clock.monotonic();
    const stepMs = hasLeader ? Math.min(now - this.#observedAt, MAX_STEP_MS) : 0;
    this.#observedAt = now;
    this.#silentMs = new Map(silent.map((id) => [id, (this.#silentMs.get(id) ?? 0) + stepMs]));
  }

  /** A voter that has been silent for at least `ms`. */
  silentFor(ms: number): number | undefined {
    return [...this.#silentMs].find(([, silentMs]) => silentMs >= ms)?.[0];
  }
}
