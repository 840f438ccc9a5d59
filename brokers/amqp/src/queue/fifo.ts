/** A FIFO queue with constant-time operations. `Array.shift` moves all remaining elements of a long array. */
export class Fifo<T> {
  #all: (T | undefined)[] = [];
  #at = 0;

  get size(): number {
    return this.#all.length - this.#at;
  }

  get first(): T | undefined {
    return this.#all[this.#at];
  }

  push(one: T): void {
    this.#all.push(one);
  }

  shift(): T | undefined {
    if (this.size === 0) return undefined;
    const first = this.#all[this.#at];
    this.#all[this.#at++] = undefined;
    if (this.#at >= 64 && this.#at >= this.size) {
      this.#all = this.#all.slice(this.#at);
      this.#at = 0;
    }
    return first;
  }
}
