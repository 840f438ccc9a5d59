/** A condition variable: tasks wait until another task announces a change. */
export class Condition {
  #waiters: (() => void)[] = [];

  get waiting(): number {
    return this.#waiters.length;
  }

  /** Resolves at the next {@link notifyAll}. */
  wait(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  /** Resolves once `isMet` returns true. It is checked now and after each notification. */
  async until(isMet: () => boolean): Promise<void> {
    while (!isMet()) await this.wait();
  }

  notifyAll(): void {
    if (this.#waiters.length === 0) return;
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const wake of waiters) wake();
  }
}
