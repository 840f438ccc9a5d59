import { Semaphore } from '@robustmq/core/internal/runtime';
import { TABLE_CHUNKS_AT_ONCE } from '@robustmq/core/internal/settings';

type Work = 'round' | 'retry' | 'chunk' | 'sweep';

/** For each store. A store that hangs can therefore not take all chunks, nor another store's turns. */
const LIMITS: Readonly<Record<Work, number>> = { round: 16, retry: 1, chunk: TABLE_CHUNKS_AT_ONCE / 2, sweep: 4 };

/** Limits the concurrent work of a node's tables, and so their memory, however many tables there are. */
export class Slots {
  /** The stores in which a table is being repaired. Their other tables keep copying until it is their turn. */
  readonly repairing: Set<string> = new Set();
  readonly #chunks = new Semaphore(TABLE_CHUNKS_AT_ONCE);
  readonly #byStore = new Map<string, Semaphore>();
  #runningChunks = 0;

  get runningChunks(): number {
    return this.#runningChunks;
  }

  run<T>(kind: Work, store: string, task: () => Promise<T>): Promise<T> {
    const key = `${kind} ${store}`;
    const semaphore = this.#byStore.get(key) ?? new Semaphore(LIMITS[kind]);
    this.#byStore.set(key, semaphore);
    return semaphore.run(kind === 'chunk' ? () => this.#chunks.run(() => this.#counted(task)) : task);
  }

  async #counted<T>(task: () => Promise<T>): Promise<T> {
    this.#runningChunks++;
    try {
      return await task();
    } finally {
      this.#runningChunks--;
    }
  }
}
