import type { Clock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { runSteps, type Steps } from './steps.ts';

/**
 * The time budget per tick. It is small because another client's request takes several ticks, and so is delayed by a
 * multiple of it.
 */
const BUDGET_MS = 3;

/** The budgets in use during this tick of the event loop, each with its start time. */
const started = new Map<TimeBudget, number>();

/**
 * Limits how long its owner works in one tick of the event loop, across callbacks and microtasks. Unlike a `Pace` it
 * resets on each tick, so an owner with little work never waits.
 */
export class TimeBudget {
  readonly #clock: Pick<Clock, 'monotonic'>;
  #steps = 0;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  /**
   * Call within a long job. If the budget is spent, the job queues behind the node's other long jobs, one of which
   * continues per tick.
   */
  turn(): Promise<void> | undefined {
    return this.#isSpent() ? new Pace(this.#clock, 0).turn()?.then(() => this.#start()) : undefined;
  }

  /**
   * Call between pipelined requests. If the budget is spent, it waits only one tick, because thousands of connections
   * may have to wait after a busy tick.
   */
  betweenRequests(): Promise<void> | undefined {
    return this.#isSpent() ? new Promise((resolve) => setImmediate(resolve)) : undefined;
  }

  /** Runs a job, synchronously if it never has to wait. */
  run<Result>(steps: Steps<Result>): Result | Promise<Result> {
    return runSteps(steps, this);
  }

  /**
   * Like {@link turn}, but the first `freeSteps` calls in a turn never wait. The budget also runs during other work, so
   * on a busy node a job of cheap steps would otherwise be cut into tiny pieces.
   */
  step(freeSteps: number): Promise<void> | undefined {
    if (!started.has(this)) this.#start();
    return ++this.#steps > freeSteps ? this.turn() : undefined;
  }

  #isSpent(): boolean {
    const since = started.get(this);
    if (since === undefined) this.#start();
    return since !== undefined && this.#clock.monotonic() - since >= BUDGET_MS;
  }

  #start(): void {
    if (started.size === 0) setImmediate(() => started.clear());
    this.#steps = 0;
    started.set(this, this.#clock.monotonic());
  }
}
