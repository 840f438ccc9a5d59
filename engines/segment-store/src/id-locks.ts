import { KeyedLock } from '@robustmq/core/internal/runtime';

/** Serializes operations per id. Different ids do not block each other. */
export class IdLocks {
  readonly #lock = new KeyedLock();
  /** Ids being ingested, whose files must not be visible yet. */
  readonly ingesting: Set<string> = new Set();

  hide(id: string): () => void {
    this.ingesting.add(id);
    return () => void this.ingesting.delete(id);
  }

  run<T>(id: string, work: () => Promise<T>): Promise<T> {
    return this.#lock.run(id, work);
  }
}
