import { StorageError } from '@robustmq/core';

/** One writer's flow control window. */
export class Credit {
  readonly #window: number;
  #used = 0;
  #waiting: { readonly bytes: number; resolve(): void; reject(error: StorageError): void }[] = [];

  constructor(window: number) {
    this.#window = window;
  }

  acquire(bytes: number): void {
    if (!this.#fits(bytes)) throw new StorageError('BACKPRESSURE', 'The window is full');
    this.#used += bytes;
  }

  release(bytes: number): void {
    this.#used -= bytes;
    while (this.#waiting[0] !== undefined && this.#fits(this.#waiting[0].bytes)) this.#waiting.shift()?.resolve();
  }

  ready(bytes: number): Promise<void> | undefined {
    if (this.#fits(bytes)) return undefined;
    return new Promise((resolve, reject) => this.#waiting.push({ bytes, resolve, reject }));
  }

  refuse(error: StorageError): void {
    for (const { reject } of this.#waiting.splice(0)) reject(error);
  }

  #fits(bytes: number): boolean {
    return this.#used + bytes <= this.#window;
  }
}
