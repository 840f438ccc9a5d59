interface Limit {
  run(work: () => void, amount: number): unknown;
}

/** The work that a limit has deferred to a later tick of the event loop. */
export class DeferredWork {
  readonly #waiting: { readonly work: () => void; readonly amount: number }[] = [];
  readonly #limit: Limit;
  readonly #hasRoom: () => boolean;

  constructor(limit: Limit, hasRoom: () => boolean) {
    this.#limit = limit;
    this.#hasRoom = hasRoom;
  }

  add(work: () => void, amount: number): void {
    this.#waiting.push({ work, amount });
  }

  /** Passes the work back to the limit, in order, while the limit has room. */
  resume(): void {
    while (this.#hasRoom()) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      this.#limit.run(next.work, next.amount);
    }
  }
}
