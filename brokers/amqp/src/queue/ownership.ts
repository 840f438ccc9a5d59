import type { Clock, Shard } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';

/** How long to wait for Meta to confirm ownership. This is longer than Meta takes on a busy node. */
const CONFIRM_TIMEOUT_MS = 2000;

/**
 * Checks that this node still serves a queue, which means owning the queue's first shard. A former owner that has not
 * yet learned of its successor sees no new messages in that shard, but it does in the others, and both nodes would
 * deliver those without `redelivered`.
 */
export class Ownership {
  readonly #first: Shard;
  readonly #clock: Clock;
  /**
   * Set while a confirmation that timed out is still pending, so that a queue waits only once when Meta is unavailable.
   */
  #isOverdue = false;

  constructor(first: Shard, clock: Clock) {
    this.#first = first;
    this.#clock = clock;
  }

  /**
   * Asks Meta whether this node still owns the first shard. If it returns true, any successor starts after this call,
   * and so flags the messages read before it as redelivered. False means that Meta did not answer.
   * @throws NOT_OWNER, CLOSED
   */
  async confirm(): Promise<boolean> {
    if (this.#isOverdue) return false;
    const confirmed = this.#first.confirm();
    if (confirmed === undefined || (await settlesWithin(this.#clock, CONFIRM_TIMEOUT_MS, confirmed))) return true;
    this.#isOverdue = true;
    const settled = (): void => {
      this.#isOverdue = false;
    };
    confirmed.then(settled, settled);
    return false;
  }
}
