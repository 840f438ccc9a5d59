/**
 * Coalesces calls. Callers that are waiting share one run of `call`, and that run always starts after each of them
 * called `run`.
 */
export class SharedCall {
  readonly #call: () => Promise<void>;
  #running: Promise<void> = Promise.resolve();
  #next: Promise<void> | undefined;

  constructor(call: () => Promise<void>) {
    this.#call = call;
  }

  run(): Promise<void> {
    this.#next ??= this.#running.then(() => {
      const called = this.#call();
      this.#running = called.catch(() => {});
      this.#next = undefined;
      return called;
    });
    return this.#next;
  }
}
