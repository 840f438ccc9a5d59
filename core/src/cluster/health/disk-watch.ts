import type { Clock } from '../../runtime/world.ts';

/** A disk is slow when most probes in this period were slow. */
const WINDOW_MS = 3000;
/** A probe is slow only if it takes this many times as long as on the other nodes. */
const PEER_FACTOR = 30;
/**
 * A slow probe must also take this many times as long as this node's timers are late, since both wait for the same
 * event loop.
 */
const LATENESS_FACTOR = 10;
/** A probe faster than this is never slow. */
const MIN_SLOW_MS = 100;

interface Sample {
  readonly at: number;
  readonly ms: number;
}

/** Times small durable writes to the disk that holds this node's replicas. */
export class DiskWatch {
  readonly #clock: Clock;
  readonly #probe: () => Promise<unknown>;
  #finished: Sample[] = [];
  #lateness: Sample[] = [];
  #runningSince: number | undefined;

  constructor(clock: Clock, probe: () => Promise<unknown>) {
    this.#clock = clock;
    this.#probe = probe;
  }

  /** Starts a probe unless one is still running. `lateMs`: how late the timer that calls this has fired. */
  tick(lateMs: number): void {
    const now = this.#clock.monotonic();
    const isRecent = ({ at }: Sample): boolean => now - at < WINDOW_MS;
    this.#finished = this.#finished.filter(isRecent);
    this.#lateness = [...this.#lateness.filter(isRecent), { at: now, ms: lateMs }];
    if (this.#runningSince !== undefined) return;
    this.#runningSince = now;
    const done = (): void => {
      const at = this.#clock.monotonic();
      this.#finished.push({ at, ms: at - now });
      this.#runningSince = undefined;
    };
    // the engine reports write errors through its health
    this.#probe().then(done, done);
  }

  /** The median of the recent probes, or the age of one that hangs. */
  get typicalMs(): number {
    return Math.ceil(Math.max(this.#medianMs ?? 0, this.#runningMs));
  }

  /** @param peersMs {@link typicalMs} of the other nodes. Without any, only a disk that hangs counts as slow. */
  isSlow(peersMs: readonly number[]): boolean {
    const peerMs = lowerMedian(peersMs);
    const limitMs = Math.max(
      peerMs === undefined ? WINDOW_MS : Math.max(MIN_SLOW_MS, PEER_FACTOR * peerMs),
      ...this.#lateness.map(({ ms }) => LATENESS_FACTOR * ms),
    );
    return (this.#medianMs ?? this.#runningMs) >= limitMs;
  }

  get #medianMs(): number | undefined {
    return lowerMedian(this.#finished.map(({ ms }) => ms));
  }

  get #runningMs(): number {
    const now = this.#clock.monotonic();
    return now - (this.#runningSince ?? now);
  }
}

function lowerMedian(values: readonly number[]): number | undefined {
  return values.toSorted((a, b) => a - b)[Math.floor((values.length - 1) / 2)];
}
