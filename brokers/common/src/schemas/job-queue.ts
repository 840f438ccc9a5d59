/** A fair queue: FIFO for each client, and round-robin between clients. */
export class JobQueue<Item> {
  /** The first entry is the next client to serve. */
  readonly #byClient = new Map<string, Item[]>();
  /**
   * The client served last. It moves to the back only at the next `take`, behind the clients that arrived during its
   * job.
   */
  #served: string | undefined;

  add(client: string, item: Item): void {
    const items = this.#byClient.get(client);
    if (items === undefined) this.#byClient.set(client, [item]);
    else items.push(item);
  }

  take(): Item | undefined {
    if (this.#served !== undefined) {
      const rest = this.remove(this.#served);
      if (rest.length > 0) this.#byClient.set(this.#served, rest);
    }
    const [next] = this.#byClient;
    this.#served = next?.[0];
    return next?.[1].shift();
  }

  /** Removes and returns all jobs of a client. */
  remove(client: string): Item[] {
    const items = this.#byClient.get(client) ?? [];
    this.#byClient.delete(client);
    return items;
  }
}
