import { DeferredWork } from '@robustmq/broker-common/internal/net';
import type { Clock, Counter } from '@robustmq/core';

/** Messages per event loop iteration, or per millisecond if iterations take longer. */
const MESSAGES = 32;

/**
 * Limits the bytes and messages read in one event loop iteration. A subscriber gets at most one window per
 * iteration, so reading more would only move messages from the publishers' sockets to a backlog. The limit rises
 * when other work makes iterations long. It does not depend on any subscriber, and never leaves the node idle.
 */
export class PublishLimit {
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #received: Counter;
  readonly #maxBytes: number;
  readonly #deferred = new DeferredWork(this, () => this.#state !== 'reached');
  #state: 'idle' | 'reading' | 'reached' = 'idle';
  #startedAt = Number.NEGATIVE_INFINITY;
  #maxReceived = 0;
  #bytes = 0;

  constructor(clock: Pick<Clock, 'monotonic'>, received: Counter, maxBytes: number) {
    this.#clock = clock;
    this.#received = received;
    this.#maxBytes = maxBytes;
  }

  /** Like `TickBudget.run`, except that the number of messages is known only after the read. */
  run(read: () => void, bytes: number): boolean {
    if (this.#state === 'reached') {
      this.#deferred.add(read, bytes);
      return false;
    }
    if (this.#state === 'idle') this.#startTick();
    this.#bytes += bytes;
    read();
    if (this.#bytes >= this.#maxBytes || this.#received.value >= this.#maxReceived) this.#state = 'reached';
    return true;
  }

  #startTick(): void {
    const now = this.#clock.monotonic();
    this.#maxReceived = this.#received.value + MESSAGES * Math.max(1, now - this.#startedAt);
    this.#startedAt = now;
    this.#bytes = 0;
    this.#state = 'reading';
    setImmediate(() => {
      this.#state = 'idle';
      this.#deferred.resume();
    });
  }
}
