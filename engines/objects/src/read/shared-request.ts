import { StorageError } from '@robustmq/core';
import type { Run } from './run.ts';

/**
 * A read request shared by several waiters. It is aborted only when all of them have aborted, so one waiter's abort
 * does not affect the others.
 */
export class SharedRequest {
  readonly #abort = new AbortController();
  readonly #result: Promise<Run>;
  #waiting = 0;
  #abandoned: (() => void) | undefined;

  /** `abandoned` is called if the last waiter aborts before the request completes. */
  constructor(start: (signal: AbortSignal) => Promise<Run>, abandoned: () => void) {
    this.#abandoned = abandoned;
    this.#result = Promise.resolve()
      .then(() => start(this.#abort.signal))
      .finally(() => {
        this.#abandoned = undefined;
      });
    // each waiter gets the error; avoid an unhandled rejection if none is left
    this.#result.catch(() => {});
  }

  wait(signal?: AbortSignal): Promise<Run> {
    this.#waiting++;
    if (signal === undefined) return this.#result;
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        reject(new StorageError('ABORTED', 'The read was aborted'));
        this.#waiting--;
        if (this.#waiting > 0 || this.#abandoned === undefined) return;
        this.#abandoned();
        this.#abort.abort();
      };
      if (signal.aborted) onAbort();
      else {
        signal.addEventListener('abort', onAbort, { once: true });
        const done = (): void => signal.removeEventListener('abort', onAbort);
        this.#result.then(
          (run) => {
            done();
            resolve(run);
          },
          (error: unknown) => {
            done();
            reject(error);
          },
        );
      }
    });
  }
}
