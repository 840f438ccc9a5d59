import type { Clock, Principal } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';

/** The wait is limited, so that a shard that accepts no messages cannot lock a client out. */
const WAIT_TIMEOUT_MS = 5000;

type ReturnListener = (principal: Principal | undefined) => void;

/**
 * Tracks the pending work that a client's next connection must wait for: publishing the client's will, and removing the
 * client from shared subscription groups.
 */
export class Cleanups {
  readonly #clock: Clock;
  readonly #byClient = new Map<string, Promise<unknown>>();
  readonly #returnListeners = new Map<string, ReturnListener[]>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** `stored` must not reject. Until it resolves, `onReturn` is called whenever the client id is admitted again. */
  add(client: string, stored: Promise<unknown>, onReturn?: ReturnListener): void {
    if (onReturn) this.#returnListeners.set(client, [...(this.#returnListeners.get(client) ?? []), onReturn]);
    const all: Promise<unknown> = Promise.all([this.#byClient.get(client), stored]).then(() => {
      if (this.#byClient.get(client) !== all) return;
      this.#byClient.delete(client);
      this.#returnListeners.delete(client);
    });
    this.#byClient.set(client, all);
  }

  /** Resolves when the client's cleanups are done, or after the timeout. Returns `undefined` if none is pending. */
  wait(client: string, timeoutMs: number = WAIT_TIMEOUT_MS): Promise<unknown> | undefined {
    const pending = this.#byClient.get(client);
    if (pending === undefined) return undefined;
    return settlesWithin(this.#clock, timeoutMs, pending);
  }

  returned(client: string, principal: Principal | undefined): void {
    for (const listener of this.#returnListeners.get(client) ?? []) listener(principal);
  }

  async waitForAll(): Promise<void> {
    if (this.#byClient.size > 0)
      await settlesWithin(this.#clock, WAIT_TIMEOUT_MS, Promise.all(this.#byClient.values()));
  }
}
