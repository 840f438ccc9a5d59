import { MemoryShare, Semaphore } from '@robustmq/core/internal/runtime';

const MAX_OPENING_SHARDS = 32;

export interface EngineBudget {
  readonly memory: MemoryShare;
  readonly opening: Semaphore;
}

/** Each engine instance has its own limits, so that a slow one delays no topic on another. */
export class EngineBudgets {
  readonly #byInstance = new Map<string, EngineBudget>();
  readonly #waitingBytes: number;

  constructor(waitingBytes: number) {
    this.#waitingBytes = waitingBytes;
  }

  of(instance: string): EngineBudget {
    const budget = this.#byInstance.get(instance) ?? {
      memory: new MemoryShare(instance, this.#waitingBytes),
      opening: new Semaphore(MAX_OPENING_SHARDS),
    };
    this.#byInstance.set(instance, budget);
    return budget;
  }

  get usedBytes(): number {
    return [...this.#byInstance.values()].reduce((sum, { memory }) => sum + memory.used, 0);
  }
}
