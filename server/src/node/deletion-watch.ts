import type { Clock, Logger, Timer } from '@robustmq/core';
import { DeletionClock, type Problem, trustedTime } from '@robustmq/core/internal/runtime';
import { readClockMark, writeClockMark } from './clock-mark.ts';

/**
 * How often the clock mark (the time when the data directory was last in use) is written, and so how stale it can be
 * after a crash.
 */
const MARK_INTERVAL_MS = 60_000;

export interface DeletionWatchOptions {
  readonly dataDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly maxStepMs: number;
}

/** Maintains the clock mark in the data directory, and warns when deletion is waiting for an operator. */
export class DeletionWatch {
  readonly clock: DeletionClock;
  readonly #options: DeletionWatchOptions;
  #timer: Timer | undefined;
  #isLogged = false;
  #pendingWrite: Promise<void> = Promise.resolve();

  /** Call before opening Meta: the times of its files may be the only record of when this data was last in use. */
  static async open(options: DeletionWatchOptions): Promise<DeletionWatch> {
    const lastSeen = await readClockMark(options.dataDir);
    return new DeletionWatch(options, new DeletionClock(options.clock, { lastSeen, maxStepMs: options.maxStepMs }));
  }

  private constructor(options: DeletionWatchOptions, clock: DeletionClock) {
    this.#options = options;
    this.clock = clock;
    this.#poll();
  }

  /** For `/readyz` and `status`. These are only warnings, since data is still served. */
  get warnings(): readonly Problem[] {
    const { held } = this.clock;
    if (held === undefined) return [];
    const [wall, trusted] = [held.wall, held.trusted].map((ms) => new Date(ms).toISOString().slice(0, 16));
    return [
      {
        code: 'CLOCK_AHEAD',
        where: 'clock',
        detail: `the machine's clock says ${wall}Z, but this data was last in use at ${trusted}Z: deletion by age is suspended. If the time is correct: robust-server clock accept`,
      },
    ];
  }

  async accept(): Promise<void> {
    this.clock.accept();
    await this.#writeMark();
  }

  async close(): Promise<void> {
    this.#timer?.cancel();
    await this.#writeMark();
  }

  #poll(): void {
    const [warning] = this.warnings;
    if (warning !== undefined && !this.#isLogged) this.#options.logger.warn({ code: warning.code }, warning.detail);
    this.#isLogged = warning !== undefined;
    this.#timer = this.#options.clock.timer(MARK_INTERVAL_MS, () => {
      this.#writeMark().catch((err: unknown) =>
        this.#options.logger.warn({ err }, 'the clock mark could not be written'),
      );
      this.#poll();
    });
  }

  /** Writes the clock mark. Writes are serialized, because they share a temporary file. */
  #writeMark(): Promise<void> {
    const write = (): Promise<void> => writeClockMark(this.#options.dataDir, trustedTime(this.clock));
    this.#pendingWrite = this.#pendingWrite.then(write, write);
    return this.#pendingWrite;
  }
}
