import type { TimeBudget } from '@robustmq/broker-common/internal/net';

export interface OrderedStep {
  /** Must not throw. */
  run(): void;
  /** Called instead of {@link run} if an earlier request has failed. */
  fail(error: unknown): void;
}

interface DeferredStep {
  isReady: boolean;
  readonly step: OrderedStep;
}

/**
 * Makes the requests of one connection take effect in the order in which they arrived. A request that must wait has two
 * options. It can hold the connection, so that no later request starts. Or it can defer its effect, so that later
 * requests can prepare theirs in the meantime.
 */
export class RequestOrder {
  readonly #budget: TimeBudget;
  readonly #onProgress: () => void;
  readonly #deferred: DeferredStep[] = [];
  #holds = 0;

  /** `onProgress` is called when the next request may be able to start. */
  constructor(budget: TimeBudget, onProgress: () => void) {
    this.#budget = budget;
    this.#onProgress = onProgress;
  }

  get isHeld(): boolean {
    return this.#holds > 0;
  }

  /** While this is true, a request may start only if it takes effect through {@link inOrder}. */
  get hasDeferred(): boolean {
    return this.#deferred.length > 0;
  }

  /** Pauses later requests and deferred steps until the returned function is called. */
  hold(): () => void {
    this.#holds++;
    let held = true;
    return () => {
      if (!held) return;
      held = false;
      this.#holds--;
      this.#advance();
    };
  }

  /** Runs `step` after `prepared` has settled and all earlier steps have run. */
  inOrder(prepared: Promise<unknown> | undefined, step: OrderedStep): void {
    if (prepared === undefined && !this.hasDeferred) step.run();
    else this.#defer({ isReady: prepared === undefined, step }, prepared);
  }

  /** Ends the connection's work: no later request may take effect, because it would overtake the failed one. */
  fail(error: unknown): void {
    this.#holds++;
    for (const { step } of this.#deferred.splice(0)) step.fail(error);
  }

  #defer(deferred: DeferredStep, prepared: Promise<unknown> | undefined): void {
    this.#deferred.push(deferred);
    const onPrepared = (): void => {
      deferred.isReady = true;
      this.#advance();
    };
    prepared?.then(onPrepared, onPrepared);
  }

  #advance(): void {
    while (this.#canRunStep()) {
      this.#deferred.shift()?.step.run();
      // many steps can become ready at once, and each may take milliseconds
      if (this.#canRunStep()) void this.#budget.betweenRequests()?.then(this.hold());
    }
    this.#onProgress();
  }

  #canRunStep(): boolean {
    return this.#holds === 0 && this.#deferred[0]?.isReady === true;
  }
}
