import { DeferredWork } from './deferred-work.ts';

/**
 * Spreads a burst of work, such as closing ten thousand connections, over ticks of the event loop. Work runs
 * immediately while the tick's budget lasts, and the rest runs in order in later ticks.
 */
export class TickBudget {
  readonly #budget: number;
  #left: number;
  readonly #deferred = new DeferredWork(this, () => this.#left > 0);

  constructor(budget: number) {
    this.#budget = budget;
    this.#left = budget;
  }

  /**
   * `amount` is charged to the tick's budget, which the last item may exceed.
   * @returns false if the work was deferred
   */
  run(work: () => void, amount = 1): boolean {
    if (this.#left <= 0) {
      this.#deferred.add(work, amount);
      return false;
    }
    if (this.#left === this.#budget) setImmediate(() => this.#nextTick());
    this.#left -= amount;
    work();
    return true;
  }

  #nextTick(): void {
    this.#left = this.#budget;
    this.#deferred.resume();
  }
}
