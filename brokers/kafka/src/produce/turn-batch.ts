/** A larger request is worth a write of its own, which can start while the others arrive. */
const MAX_BYTES = 4096;

/**
 * Lets the small Produce requests of one event loop turn append together, so that each shard dispatches once and the
 * write-ahead log's thread wakes once. The first connection does not wait, because it may be the only one.
 */
export class TurnBatch {
  #first: object | undefined;
  #ended: Promise<void> | undefined;

  /** @returns what a request with this many record bytes waits for before it appends */
  join(connection: object, bytes: number): Promise<void> | undefined {
    if (bytes > MAX_BYTES || connection === this.#first) return undefined;
    if (this.#ended !== undefined) return this.#ended;
    this.#first = connection;
    this.#ended = new Promise((resolve) =>
      setImmediate(() => {
        this.#first = undefined;
        this.#ended = undefined;
        resolve();
      }),
    );
    return undefined;
  }
}
