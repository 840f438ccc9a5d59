import type { Clock } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal';

/** The wait is limited, so that a shard that accepts no messages cannot lock a client out. */
const WAIT_TIMEOUT_MS = 5000;

/**
 * Tracks the pending work that a client's next connection must wait for: publishing the client's will, and removing the
 * client from shared subscription groups.
 */
export class Cleanups {
  readonly #clock: Clock;
  readonly #byClient = new Map<string, Promise<unknown>>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `stored` must not reject. */
  add(client: string, stored: Promise<void>): void {
    const all: Promise<unknown> = Promise.all([this.#byClient.get(client), stored]).then(() => {
      if (this.#byClient.get(client) === all) this.#byClient.delete(client);
    });
    this.#byClient.set(client, all);
  }

  /** Resolves when the client's cleanups are done, or after the timeout. Returns `undefined` if none is pending. */
  wait(client: string, timeoutMs: number = WAIT_TIMEOUT_MS): Promise<unknown> | undefined {
    const pending = this.#byClient.get(client);
    return pending && settlesWithin(this.#clock, timeoutMs, pending);
  }

  async waitForAll(): Promise<void> {
    if (this.#byClient.size > 0)
      await settlesWithin(this.#clock, WAIT_TIMEOUT_MS, Promise.all(this.#byClient.values()));
  }
}
