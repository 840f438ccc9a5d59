import { isStorageError } from '@robustmq/core';
import type { HostOptions } from '../state/state-host.ts';

/** The use is recorded again this often, in case it was refused or cleared. */
const INTERVAL_MS = 5000;

/** Records the feature `large-queues` in the background, because a state machine cannot wait for Meta. */
export class LargeQueueUse {
  readonly #options: HostOptions;
  #isRecorded = false;
  #nextAttemptAt = Number.NEGATIVE_INFINITY;

  constructor(options: HostOptions) {
    this.#options = options;
  }

  /** @returns whether the feature is recorded already */
  note(): boolean {
    if (this.#options.clock.monotonic() >= this.#nextAttemptAt) void this.#record();
    return this.#isRecorded;
  }

  async #record(): Promise<void> {
    const { storage, clock, logger } = this.#options;
    this.#nextAttemptAt = Number.POSITIVE_INFINITY;
    try {
      await storage.requireFeature?.('large-queues');
      this.#isRecorded = true;
    } catch (err) {
      if (isStorageError(err, 'NOT_SUPPORTED')) this.#isRecorded = false;
      logger.debug({ err }, 'the use of large queues cannot be recorded now');
    }
    this.#nextAttemptAt = clock.monotonic() + INTERVAL_MS;
  }
}
