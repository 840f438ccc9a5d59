import type { AppendResult } from '../../shard.ts';

/**
 * Gets the outcome of a shard's append without a promise: exactly one of the two calls, possibly before the append
 * returns. The shard is in the middle of a step then, so a listener must neither throw nor append.
 */
export interface AppendListener {
  appended(base: number, next: number, duplicate: boolean): void;
  failed(error: unknown): void;
}

/** The listener behind `Shard.append`. */
export class AppendPromise implements AppendListener {
  readonly #handles = Promise.withResolvers<AppendResult>();

  get promise(): Promise<AppendResult> {
    return this.#handles.promise;
  }

  appended(base: number, next: number, duplicate: boolean): void {
    this.#handles.resolve({ base, next, duplicate });
  }

  failed(error: unknown): void {
    this.#handles.reject(error);
  }
}
