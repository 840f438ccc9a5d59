import { Condition, type MemoryShare } from '@robustmq/core/internal/runtime';

/** Core admits a copy while this much is in flight, even with the lowest `shardWindowBytes`. */
const MAX_BYTES = 4 * 1024 * 1024;
const MAX_WRITES = 64;

/** The writes in flight to one shard. With only one, a topic on an object store would get one fetch per upload. */
export class CopyWindow {
  readonly #memory: MemoryShare;
  readonly #settled = new Condition();
  #bytes = 0;
  #writes = 0;
  #failure: { readonly error: unknown } | undefined;

  constructor(memory: MemoryShare) {
    this.#memory = memory;
  }

  add(bytes: number, write: Promise<unknown>): void {
    this.#memory.take(bytes);
    this.#bytes += bytes;
    this.#writes++;
    void write
      .catch((error: unknown) => {
        this.#failure ??= { error };
      })
      .then(() => {
        this.#memory.give(bytes);
        this.#bytes -= bytes;
        this.#writes--;
        this.#settled.notifyAll();
      });
  }

  /** @throws the error of the first write that failed */
  async waitForRoom(): Promise<void> {
    while (this.#bytes > MAX_BYTES || this.#writes >= MAX_WRITES) await this.#settled.wait();
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  drained(): Promise<void> {
    return this.#settled.until(() => this.#writes === 0);
  }
}
