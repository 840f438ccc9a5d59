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
    const result = before.then(work, work);
    this.#last.set(id, result);
    const done = (): void => {
      if (this.#last.get(id) === result) this.#last.delete(id);
    };
    result.then(done, done);
    return result;
  }
}
