import { isStorageError, RobustError } from '@robustmq/core';
import { Backoff, errorMessage, messageWithHint } from '@robustmq/core/internal/runtime';
import type { TableContext } from './context.ts';
import { Interruption } from './folder.ts';

const FIRST_DELAY_MS = 1000;
/** The first failures are not reported, since every failover causes some. */
const REPORTED_FROM_FAILURE = 3;
/** Messages contain file names that differ each time, and each new problem is a commit to Meta. */
const REFRESH_PROBLEM_MS = 60_000;
const MAX_PROBLEM_LENGTH = 1000;

/** Tracks the failures of a recurring step, and when it may run again. */
export class RetriedStep {
  problem: string | undefined;
  readonly #context: TableContext;
  readonly #backoff: Backoff;
  #failures = 0;
  #retryAt = Number.NEGATIVE_INFINITY;
  #problemAt = 0;

  constructor(context: TableContext, maxDelayMs: number) {
    this.#context = context;
    this.#backoff = new Backoff(FIRST_DELAY_MS, maxDelayMs);
  }

  get isFailing(): boolean {
    return this.#failures > 0;
  }

  get isReady(): boolean {
    return !this.isFailing || this.#context.clock.monotonic() >= this.#retryAt;
  }

  /** Shortens the current backoff. */
  retryWithin(ms: number): void {
    this.#retryAt = Math.min(this.#retryAt, this.#context.clock.monotonic() + ms);
  }

  /** Never rejects. */
  run(step: () => Promise<void>): Promise<void> {
    return step().then(
      () => this.record(undefined),
      (error: unknown) => this.record(error),
    );
  }

  /** Records an attempt's error, or its success if that is undefined. */
  record(error: unknown): void {
    const { clock, counters, logger, signal } = this.#context;
    if (error === undefined) {
      this.#failures = 0;
      this.problem = undefined;
      this.#backoff.reset();
      return;
    }
    // a conflict means that another node has changed the table, and the next round starts from its row
    if (signal.aborted || error instanceof Interruption || isStorageError(error, 'META_GUARD_FAILED')) return;
    logger.debug({ err: error }, 'a step of a table failed');
    counters.failures.value++;
    const now = clock.monotonic();
    this.#retryAt = now + this.#backoff.next();
    if (++this.#failures < REPORTED_FROM_FAILURE) return;
    if (this.problem !== undefined && now - this.#problemAt < REFRESH_PROBLEM_MS) return;
    const text = error instanceof RobustError ? messageWithHint(error) : errorMessage(error);
    this.problem = text.slice(0, MAX_PROBLEM_LENGTH);
    this.#problemAt = now;
  }
}
