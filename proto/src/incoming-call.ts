import { type Clock, type Credit, StorageError, type Timer } from '@robustmq/core';
import { MAX_MESSAGE_BYTES } from './connection.ts';
import type { Call } from './services.ts';

/** Per-connection limit on the bytes of requests in progress, and on those of each engine instance's responses. */
export const CREDIT_BYTES: number = MAX_MESSAGE_BYTES;

/**
 * A request from another node that is being handled. Its signal and timer are created lazily, since the append handler
 * never uses them.
 */
export class IncomingCall implements Call {
  readonly session: string;
  readonly #clock: Clock;
  readonly #creditOf: (instance: string) => Credit;
  readonly #deadline: number;
  #abortController: AbortController | undefined;
  #deadlineTimer: Timer | undefined;
  #responseCredit: Credit | undefined;
  #held = 0;

  constructor(session: string, timeoutMs: number, clock: Clock, creditOf: (instance: string) => Credit) {
    this.session = session;
    this.#clock = clock;
    this.#creditOf = creditOf;
    this.#deadline = clock.monotonic() + timeoutMs;
  }

  get signal(): AbortSignal {
    if (this.#abortController === undefined) {
      this.#abortController = new AbortController();
      const leftMs = Math.ceil(this.#deadline - this.#clock.monotonic());
      if (leftMs < 0) this.abort();
      else this.#deadlineTimer = this.#clock.timer(leftMs, () => this.abort());
    }
    return this.#abortController.signal;
  }

  readonly room = async (wanted: number, instance = ''): Promise<void> => {
    const room = Math.min(wanted, CREDIT_BYTES - this.#held);
    if (this.signal.aborted) throw new StorageError('ABORTED', 'the caller no longer waits for the response');
    this.#responseCredit ??= this.#creditOf(instance);
    for (let wait = this.#responseCredit.wait(room); wait !== undefined; wait = this.#responseCredit.wait(room))
      await wait;
    this.#responseCredit.take(room);
    this.#held += room;
  };

  abort(): void {
    this.#abortController ??= new AbortController();
    this.#abortController.abort();
  }

  /** Call when the response is ready. @returns a function that releases its credit, if it holds any */
  finish(): (() => void) | undefined {
    this.#deadlineTimer?.cancel();
    return this.#held === 0 ? undefined : () => this.#responseCredit?.give(this.#held);
  }
}
