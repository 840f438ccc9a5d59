import type { StorageError } from '@robustmq/core';
import type { Ring } from './ring.ts';

/** FIFO queue of writers waiting for space in the ring. */
export class ReadyQueue {
  readonly #ring: Ring;
  #waiting: { readonly bytes: number; readonly resolve: () => void; readonly reject: (error: StorageError) => void }[] =
    [];

  constructor(ring: Ring) {
    this.#ring = ring;
  }

  get empty(): boolean {
    return this.#waiting.length === 0;
  }

  wait(bytes: number): Promise<void> {
    return new Promise((resolve, reject) => this.#waiting.push({ bytes, resolve, reject }));
  }

  /** Wakes as many waiters as fit. Each claims its space when it runs, and waits again if the space is gone by then. */
  wake(): void {
    if (this.#waiting.length === 0) return;
    let bytes = 0;
    let count = 0;
    for (const one of this.#waiting) {
      // the ring may grow for the first waiter, but not for their total
      if (count === 0 ? !this.#ring.fits(one.bytes) : bytes + one.bytes > this.#ring.free) break;
      bytes += one.bytes;
      count++;
    }
    if (count === 0) return;
    for (const one of this.#waiting.splice(0, count)) one.resolve();
  }

  fail(error: StorageError): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const one of waiting) one.reject(error);
  }
}
