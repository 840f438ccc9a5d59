/** An object with pending output to write to its socket. */
export interface Flushable {
  flush(): void;
}

/** Collects ports with pending output and flushes each once at the end of the event loop turn. */
export class TurnWriter {
  #dirty: Flushable[] = [];

  add(one: Flushable): void {
    if (this.#dirty.length > 0) this.#dirty.push(one);
    else {
      this.#dirty = [one];
      setImmediate(this.#run);
    }
  }

  readonly #run = (): void => {
    const dirty = this.#dirty;
    this.#dirty = [];
    for (const one of dirty) one.flush();
  };
}
