/** An object with pending output to write to its socket. */
export interface Flushable {
  flush(): void;
}

/**
 * Collects ports with pending output, and flushes each once after the current callback and its promises. Waiting for
 * the event loop would first read further requests, while their producer waits for these responses.
 */
export class TurnWriter {
  #dirty: Flushable[] = [];

  add(one: Flushable): void {
    if (this.#dirty.length > 0) this.#dirty.push(one);
    else {
      this.#dirty = [one];
      process.nextTick(this.#run);
    }
  }

  readonly #run = (): void => {
    const dirty = this.#dirty;
    this.#dirty = [];
    for (const one of dirty) one.flush();
  };
}
