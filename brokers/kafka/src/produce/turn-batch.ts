/** A larger request is worth a write of its own, which can start while the others arrive. */
const MAX_BYTES = 4096;

/**
 * Lets the small Produce requests of one event loop turn append together, so that each shard dispatches once and the
 * write-ahead log's thread wakes once. A connection that also sent the previous request may be the only one, and does
 * not wait.
 */
export class TurnBatch {
  #previous: object | undefined;
  #ended: Promise<void> | undefined;

  /** @returns what a request with this many record bytes waits for before it appends */
  join(connection: object, bytes: number): Promise<void> | undefined {
    const isAlone = this.#ended === undefined && connection === (this.#previous ?? connection);
    this.#previous = connection;
    if (isAlone || bytes > MAX_BYTES) return undefined;
    this.#ended ??= new Promise((resolve) =>
      setImmediate(() => {
        this.#ended = undefined;
        resolve();
      }),
    );
    return this.#ended;
  }
}
