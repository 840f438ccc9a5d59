import { StorageError } from '@robustmq/core';

interface Waiter {
  readonly bytes: number;
  readonly owner: object;
  resolve(): void;
  reject(error: StorageError): void;
}

/**
 * Limits the bytes of unsettled appends across all writers of an instance, which bounds its memory. Waiters are served
 * in FIFO order. An append larger than the whole window is admitted only when the window is empty.
 */
export class Window {
  readonly bytes: number;
  #used = 0;
  #waiting: Waiter[] = [];

  constructor(bytes: number) {
    this.bytes = bytes;
  }

  get used(): number {
    return this.#used;
  }

  /** @throws BACKPRESSURE */
  take(bytes: number): void {
    if (!this.#hasCapacity(bytes))
      throw new StorageError('BACKPRESSURE', `${this.#used} of ${this.bytes} bytes are in flight`);
    this.#used += bytes;
  }

  give(bytes: number): void {
    this.#used -= bytes;
    for (let next = this.#waiting[0]; next !== undefined && this.#hasCapacity(next.bytes); next = this.#waiting[0]) {
      this.#waiting.shift();
      next.resolve();
    }
  }

  ready(bytes: number, owner: object): Promise<void> | undefined {
    if (this.#hasCapacity(bytes)) return undefined;
    return new Promise((resolve, reject) => this.#waiting.push({ bytes, owner, resolve, reject }));
  }

  /** Rejects the waiters of `owner`, or all waiters. */
  rejectWaiters(error: StorageError, owner?: object): void {
    const refused = this.#waiting.filter((one) => owner === undefined || one.owner === owner);
    this.#waiting = this.#waiting.filter((one) => !refused.includes(one));
    for (const { reject } of refused) reject(error);
  }

  #hasCapacity(bytes: number): boolean {
    return this.#used === 0 || this.#used + bytes <= this.bytes;
  }
}
