import type { Clock, Logger, Timer } from '../world.ts';

/** A round may take this many intervals, and at least a minute, before the loop counts as stuck. */
const STUCK_INTERVALS = 10;
const STUCK_MIN_MS = 60_000;

/** @param parts the names of the parts of the job to process, such as topic ids; `undefined` means the whole job */
export type Round = (parts?: readonly string[]) => Promise<void>;

/**
 * A periodic background job. It uses one timer and never runs two rounds at once. An error ends the round but not the
 * loop. The time since its last progress is exposed for health checks.
 */
export class Loop {
  readonly name: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #intervalMs: number;
  readonly #round: Round;
  /** Parts that were requested and have not started. */
  readonly #parts = new Set<string>();
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  #isFullRoundDue = false;
  #stopped = false;
  #lastProgress: number;

  constructor(options: { name: string; intervalMs: number; clock: Clock; logger: Logger; round: Round }) {
    this.name = options.name;
    this.#intervalMs = options.intervalMs;
    this.#clock = options.clock;
    this.#logger = options.logger;
    this.#round = options.round;
    this.#lastProgress = options.clock.monotonic();
  }

  /** Milliseconds since a round last ended. */
  get sinceProgressMs(): number {
    return this.#clock.monotonic() - this.#lastProgress;
  }

  get healthy(): boolean {
    return this.#stopped || this.sinceProgressMs < Math.max(STUCK_MIN_MS, STUCK_INTERVALS * this.#intervalMs);
  }

  /** Schedules the first round for later. Does nothing if the loop has already started or stopped. */
  start(delayMs: number = this.#intervalMs): void {
    if (this.#stopped || this.#running !== undefined) return;
    this.#timer ??= this.#clock.timer(delayMs, () => this.run());
  }

  /** Starts a round now, or immediately after the current one. */
  run(): void {
    this.#isFullRoundDue = true;
    this.#begin();
  }

  /** Like {@link run}, for one part of the job. The schedule of full rounds is unaffected. */
  runFor(part: string): void {
    this.#parts.add(part);
    this.#begin();
  }

  /** Reports that a long round is making progress. */
  progress(): void {
    this.#lastProgress = this.#clock.monotonic();
  }

  /** Starts no more rounds, and waits for the current one. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#running;
  }

  #begin(): void {
    if (this.#stopped || this.#running !== undefined) return;
    const parts = this.#isFullRoundDue ? undefined : [...this.#parts];
    if (parts?.length === 0) return;
    if (parts === undefined) this.#timer?.cancel();
    this.#isFullRoundDue = false;
    this.#parts.clear();
    this.#running = this.#runRound(parts);
  }

  async #runRound(parts: readonly string[] | undefined): Promise<void> {
    try {
      await this.#round(parts);
    } catch (error) {
      if (!this.#stopped) this.#logger.error({ loop: this.name, err: error }, 'a round of a background loop failed');
    }
    this.progress();
    this.#running = undefined;
    if (this.#stopped) return;
    if (parts === undefined && !this.#isFullRoundDue)
      this.#timer = this.#clock.timer(this.#intervalMs, () => this.run());
    this.#begin();
  }
}
