import { readHeader, StorageError, systemClock } from '@robustmq/core';
import { isTransactional } from '@robustmq/core/internal/batch';

/** A clock that runs 100 times faster. */
export const fastClock = {
  ...systemClock,
  monotonic: () => 100 * systemClock.monotonic(),
  timer: (ms, fire) => systemClock.timer(ms / 100, fire),
};

/**
 * A period in which appends to the user topic, the coordinator's topic or both fail, some after being applied and some
 * after a delay.
 */
export class Outage {
  #random;
  #until = 0;
  #affects = () => false;

  constructor(random) {
    this.#random = random;
  }

  begin() {
    this.#until = performance.now() + 300 * this.#random.next();
    const dice = this.#random.next();
    this.#affects = (isUsers) => dice < 0.3 || isUsers === dice < 0.6;
  }

  end() {
    this.#until = 0;
  }

  get #isActive() {
    return performance.now() < this.#until;
  }

  append = async (call, [batch]) => {
    if (!this.#isActive || !this.#affects(isTransactional(readHeader(batch)))) return call();
    const dice = this.#random.next();
    if (dice < 0.3) await new Promise((resolve) => setTimeout(resolve, 100 * dice));
    if (dice < 0.5) await call();
    else if (dice < 0.6) throw new StorageError('DISK_FULL', 'no space left');
    throw new StorageError('IO_ERROR', 'the disk is not responding', { retryable: dice < 0.8 });
  };

  recover = (call) =>
    this.#isActive
      ? Promise.reject(new StorageError('IO_ERROR', 'the disk is not responding', { retryable: true }))
      : call();
}
