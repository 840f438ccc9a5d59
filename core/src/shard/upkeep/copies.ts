/** One `rewrite` of a shard runs at a time. The move of a `round` does not wait for it. */
type Job = 'rewrite' | 'round';

/** The segment copies that a shard has in progress. */
export class Copies {
  #ids: readonly string[] = [];
  readonly #running: Record<Job, boolean> = { rewrite: false, round: false };
  #isSwept = false;

  /** Whether the copy is being stored or added to the chain. */
  has(id: string): boolean {
    return this.#ids.includes(id);
  }

  async register<T>(id: string, work: () => Promise<T>): Promise<T> {
    this.#ids = [...this.#ids, id];
    try {
      return await work();
    } finally {
      this.#ids = this.#ids.filter((other) => other !== id);
    }
  }

  isRunning(job: Job): boolean {
    return this.#running[job];
  }

  /** @returns false without calling `work` if such a job is running */
  async run<T>(job: Job, work: () => Promise<T>): Promise<T | false> {
    if (this.#running[job]) return false;
    this.#running[job] = true;
    try {
      return await work();
    } finally {
      this.#running[job] = false;
    }
  }

  /** Calls `sweep` unless one has succeeded before. */
  async sweepOnce(sweep: () => Promise<void>): Promise<void> {
    if (!this.#isSwept) await sweep();
    this.#isSwept = true;
  }
}
