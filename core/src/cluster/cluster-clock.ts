import type { Clock, Timer } from '../world.ts';

/** Tolerated clock skew. A heartbeat may be a few seconds old when it arrives. */
const MAX_SKEW_MS = 10_000;

/** The time that a node reported in its last heartbeat. */
interface ReportedTime {
  /** Wall time. */
  readonly at: number;
  /** This node's monotonic time when the heartbeat arrived. */
  readonly receivedAt: number;
  /** The first heartbeat seen is unreliable: it may date from before the node went down. */
  readonly isFirst: boolean;
}

/**
 * The time that a cluster uses for timestamps and deletion. Clocks that are wrong, by a day or by years, are outvoted.
 * Timestamps are never earlier than the majority's time and deletion never uses a later time, so at worst a wrong clock
 * keeps data for too long.
 */
export class ClusterClock implements Clock {
  readonly #clock: Clock;
  readonly #others = new Map<string, ReportedTime>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records the time that a node reported. While that node is down, its time is extrapolated from the last report. */
  recordTime(node: string, at: number | undefined): void {
    const before = this.#others.get(node);
    if (at === undefined) this.#others.delete(node);
    else {
      const isFirst = before === undefined || (before.isFirst && before.at === at);
      this.#others.set(node, { at, receivedAt: this.#clock.monotonic(), isFirst });
    }
  }

  /** How far the others are ahead of this node, by node. */
  ahead(): Map<string, number> {
    const [own, now] = [this.#clock.wall(), this.#clock.monotonic()];
    return new Map([...this.#others].map(([node, { at, receivedAt }]) => [node, at + now - receivedAt - own]));
  }

  /**
   * How far each node is ahead of the majority. If this node (`own`) is the one that is off, the skew is attributed to
   * it.
   */
  aheadOfMajority(own: string): Map<string, number> {
    const skewMs = this.skewMs();
    if (skewMs === undefined) return this.ahead();
    return new Map([...this.ahead().set(own, 0)].map(([node, ms]) => [node, ms + skewMs]));
  }

  /** How far this node is ahead of most others, or `undefined` if the skew is tolerable. */
  skewMs(): number | undefined {
    const known = [...this.ahead()].filter(([node]) => this.#others.get(node)?.isFirst === false).map(([, ms]) => ms);
    const far = known.filter((ms) => Math.abs(ms) > MAX_SKEW_MS).sort((a, b) => a - b);
    const middle = far[Math.floor(far.length / 2)];
    return middle !== undefined && far.length * 2 > known.length ? -middle : undefined;
  }

  monotonic(): number {
    return this.#clock.monotonic();
  }

  wall(): number {
    const own = this.#clock.wall();
    const all = this.#votes(own);
    return Math.max(own, all[Math.floor(all.length / 2)] ?? own);
  }

  /**
   * The time for timestamping records. It is never earlier than `wall()`, because a clock that is years behind after
   * startup would make new records look old.
   */
  dated(): number {
    return Math.max(this.wall(), this.#clock.dated?.() ?? 0);
  }

  deletion(): number {
    const own = this.#clock.deletion?.() ?? this.#clock.wall();
    const all = this.#votes(own);
    return Math.min(own, all[Math.floor((all.length - 1) / 2)] ?? own);
  }

  timer(delayMs: number, run: () => void): Timer {
    return this.#clock.timer(delayMs, run);
  }

  #votes(own: number): number[] {
    const now = this.#clock.monotonic();
    return [own, ...[...this.#others.values()].map(({ at, receivedAt }) => at + now - receivedAt)].sort(
      (a, b) => a - b,
    );
  }
}
