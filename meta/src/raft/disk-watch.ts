import type { Clock } from '@robustmq/core';
import type { Report } from './peer-reports.ts';

const SAMPLES = 9;
/** A leader whose log writes are faster than this is not worth replacing, however fast the other members are. */
const SLOW_SYNC_MS = 50;
const SLOW_FACTOR = 10;
const STALL_MS = 3000;
/** A minimum number of checks, because time also passes while the process is paused and not observing its disk. */
const STALL_CHECKS = 12;

/**
 * Notices a disk that is slow, or on which the database hangs. A hanging log needs no watch: its writes block the
 * member's thread, heartbeats stop, and the followers elect another leader.
 */
export class DiskWatch {
  readonly #clock: Clock;
  readonly #syncsMs: number[] = [];
  #waiting: { readonly written: number; readonly since: number; checks: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Median duration of the recent log writes. */
  get syncMs(): number | undefined {
    return this.#syncsMs.length < SAMPLES ? undefined : this.#syncsMs.toSorted((a, b) => a - b)[(SAMPLES - 1) / 2];
  }

  /** Committed entries are waiting, and the database has stored none of them for seconds. */
  get isStalled(): boolean {
    const waiting = this.#waiting;
    return (
      waiting !== undefined && waiting.checks >= STALL_CHECKS && this.#clock.monotonic() - waiting.since >= STALL_MS
    );
  }

  logSynced(durationMs: number): void {
    this.#syncsMs.push(durationMs);
    if (this.#syncsMs.length > SAMPLES) this.#syncsMs.shift();
  }

  /** @param written index of the last entry in the database */
  check(written: number, committed: number): void {
    if (written >= committed) this.#waiting = undefined;
    else if (this.#waiting?.written === written) this.#waiting.checks++;
    else this.#waiting = { written, since: this.#clock.monotonic(), checks: 0 };
  }

  /**
   * Whether the member that sent the report would make a clearly better leader than this one. If all disks are slow, as
   * under overload, there is no reason to change.
   */
  isWorseThan({ isStalled, isCopy, syncMs }: Report): boolean {
    if (isStalled === true || isCopy === true) return false;
    const own = this.syncMs ?? 0;
    return this.isStalled || (syncMs !== undefined && own >= SLOW_SYNC_MS && own >= SLOW_FACTOR * syncMs);
  }
}
