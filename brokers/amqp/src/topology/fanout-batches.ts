import { Condition } from '@robustmq/core/internal/runtime';

/** Limits of one batch. They bound its memory, and how long its first message waits for the others. */
const MAX_MESSAGES = 32;
const MAX_BYTES = 1024 * 1024;

/** Collects the messages that arrive while a fanout is in progress, and passes them on together, in order. */
export class FanOutBatches<Item> {
  /** Resolves when no batch is left; undefined if there is none. */
  drained: Promise<void> | undefined;
  readonly #enqueue: (batch: readonly Item[]) => Promise<void>;
  readonly #progress = new Condition();
  #next: Item[] = [];
  #nextBytes = 0;

  /** `enqueue` must not reject. */
  constructor(enqueue: (batch: readonly Item[]) => Promise<void>) {
    this.#enqueue = enqueue;
  }

  /** @returns a promise to await before the next call, if the batch is now full */
  add(item: Item, bytes: number): Promise<void> | undefined {
    this.#next.push(item);
    this.#nextBytes += bytes;
    // deferred, so that the first batch includes the messages that arrived with this one
    this.drained ??= Promise.resolve().then(() => this.#drain());
    return this.#next.length >= MAX_MESSAGES || this.#nextBytes >= MAX_BYTES ? this.#progress.wait() : undefined;
  }

  async #drain(): Promise<void> {
    while (this.#next.length > 0) {
      const batch = this.#next;
      this.#next = [];
      this.#nextBytes = 0;
      this.#progress.notifyAll();
      await this.#enqueue(batch);
    }
    this.drained = undefined;
  }
}
