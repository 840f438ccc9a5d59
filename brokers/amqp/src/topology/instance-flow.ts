import type { Clock } from '@robustmq/core';
import { STORE_WAITS } from '@robustmq/core/internal/broker';
import { Condition, settlesWithin } from '@robustmq/core/internal/runtime';
import type { PublishSink } from '../model/port.ts';

/** Limit on the in-flight copies of messages that go to several queues. */
const MAX_COPY_BYTES = 8 * 1024 * 1024;

/** Flow control for one connection's messages to the queues on one engine instance. */
export class InstanceFlow {
  /** Set while the connection continues although the instance has no capacity for it. */
  isOverdue = false;
  readonly #clock: Clock;
  readonly #copiesStored = new Condition();
  /** Shared, so that refused messages leave no waiters behind. */
  #copiesWait: Promise<void> | undefined;
  #copyBytes = 0;
  #onDrained: (() => void) | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves with `capacity`, or earlier, in which case the instance is overdue until then. */
  async waitBriefly(capacity: Promise<void>): Promise<void> {
    if (this.isOverdue || (await settlesWithin(this.#clock, STORE_WAITS.append, capacity))) return;
    this.isOverdue = true;
    const recovered = (): void => {
      this.isOverdue = false;
    };
    capacity.then(recovered, recovered);
  }

  /** Returns a promise if too many copies are in flight. */
  waitForCopies(): Promise<void> | undefined {
    if (this.#copyBytes < MAX_COPY_BYTES) return undefined;
    if (this.#copiesStored.waiting === 0) this.#copiesWait = this.#copiesStored.wait();
    return this.#copiesWait;
  }

  /** Resolves when no copy is in flight, or after `timeoutMs`. For one caller at a time. */
  async waitUntilDrained(timeoutMs: number): Promise<void> {
    if (this.#copyBytes === 0 || this.isOverdue) return;
    await settlesWithin(this.#clock, timeoutMs, new Promise<void>((resolve) => (this.#onDrained = resolve)));
    this.#onDrained = undefined;
  }

  /** Counts a copy as in flight until the returned sink gets its outcome. */
  addCopy(bytes: number, sink: PublishSink): PublishSink {
    this.#copyBytes += bytes;
    return {
      confirms: (token) => sink.confirms?.(token) === true,
      published: (token, outcome) => {
        this.#copyBytes -= bytes;
        if (this.#copyBytes <= MAX_COPY_BYTES / 2) this.#copiesStored.notifyAll();
        if (this.#copyBytes === 0) this.#onDrained?.();
        sink.published(token, outcome);
      },
    };
  }
}
