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
  readonly #waits = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `stored` must not reject. */
  add(client: string, stored: Promise<void>): void {
    const all: Promise<unknown> = Promise.all([this.#byClient.get(client), stored]).then(() => {
      if (this.#byClient.get(client) !== all) return;
      this.#byClient.delete(client);
      this.#waits.delete(client);
    });
    this.#byClient.set(client, all);
  }

  /** Resolves when the client's cleanups are done, or after the timeout. Returns `undefined` if none is pending. */
  wait(client: string, timeoutMs: number = WAIT_TIMEOUT_MS): Promise<unknown> | undefined {
    const pending = this.#byClient.get(client);
    if (pending === undefined) return undefined;
    this.#waits.set(client, this.waitsOf(client) + 1);
    return settlesWithin(this.#clock, timeoutMs, pending);
  }

  /** Grows whenever the client connects while a cleanup is pending. */
  waitsOf(client: string): number {
    return this.#waits.get(client) ?? 0;
  }

  async waitForAll(): Promise<void> {
    if (this.#byClient.size > 0)
      await settlesWithin(this.#clock, WAIT_TIMEOUT_MS, Promise.all(this.#byClient.values()));
  }
}
