import { type Clock, type Credit, StorageError, type Timer } from '@robustmq/core';
import { MAX_MESSAGE_BYTES } from './connection.ts';
import type { Call } from './services.ts';

/** Per-connection limit on the bytes of requests in progress, and on the bytes of responses being sent. */
export const CREDIT_BYTES: number = MAX_MESSAGE_BYTES;

/**
 * A request from another node that is being handled. Its signal and timer are created lazily, since the append handler
 * never uses them.
 */
export class IncomingCall implements Call {
  readonly session: string;
  readonly #clock: Clock;
  readonly #answers: Credit;
  readonly #deadline: number;
  #end: AbortController | undefined;
  #late: Timer | undefined;
  #held = 0;

  constructor(session: string, timeoutMs: number, clock: Clock, answers: Credit) {
    this.session = session;
    this.#clock = clock;
    this.#answers = answers;
    this.#deadline = clock.monotonic() + timeoutMs;
  }

  get signal(): AbortSignal {
    if (this.#end === undefined) {
      this.#end = new AbortController();
      const leftMs = Math.ceil(this.#deadline - this.#clock.monotonic());
      if (leftMs < 0) this.abort();
      else this.#late = this.#clock.timer(leftMs, () => this.abort());
    }
    return this.#end.signal;
  }

  readonly room = async (wanted: number): Promise<void> => {
    const room = Math.min(wanted, CREDIT_BYTES - this.#held);
    if (this.signal.aborted) throw new StorageError('ABORTED', 'the caller no longer waits for the response');
    for (let wait = this.#answers.wait(room); wait !== undefined; wait = this.#answers.wait(room)) await wait;
    this.#answers.take(room);
    this.#held += room;
  };

  abort(): void {
    this.#end ??= new AbortController();
    this.#end.abort();
  }

  /** Call when the response is ready. @returns the credit that the call holds until the response is flushed */
  finish(): number {
    this.#late?.cancel();
    return this.#held;
  }
}
