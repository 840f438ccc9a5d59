/** Serializes operations per id. Different ids do not block each other. */
export class IdLocks {
  readonly #last = new Map<string, Promise<unknown>>();
  /** Ids being ingested, whose files must not be visible yet. */
  readonly ingesting: Set<string> = new Set();

  hide(id: string): () => void {
    this.ingesting.add(id);
    return () => void this.ingesting.delete(id);
  }

  run<T>(id: string, work: () => Promise<T>): Promise<T> {
    const before = this.#last.get(id) ?? Promise.resolve();
    const mine = before.then(work, work);
    this.#last.set(id, mine);
    const done = (): void => {
      if (this.#last.get(id) === mine) this.#last.delete(id);
    };
    mine.then(done, done);
    return mine;
  }
}
