import type { Clock } from '@robustmq/core';

/** The minimum time per tick, even if the event loop is otherwise idle. */
const MIN_SLICE_MS = 0.5;
const MAX_PER_TICK = 8;

/**
 * Spreads work for unauthenticated clients, such as ten thousand simultaneous handshakes, over ticks of the event loop.
 * Together they get as much time as all other work. Established clients are barely delayed, and handshakes make
 * progress however busy the node is.
 */
export class HandshakeScheduler {
  readonly #clock: Pick<Clock, 'monotonic'>;
  readonly #waiting: (() => void)[] = [];
  #isScheduled = false;
  /** When the previous tick's work ended, and the average time per item. Undefined after an idle period. */
  #before: { readonly endedAt: number; readonly pieceMs: number } | undefined;

  constructor(clock: Pick<Clock, 'monotonic'>) {
    this.#clock = clock;
  }

  run(work: () => void): void {
    this.#waiting.push(work);
    if (!this.#isScheduled) this.#schedule();
  }

  #schedule(): void {
    this.#isScheduled = true;
    let [beganAt, count] = [0, 0];
    setImmediate(() => {
      beganAt = this.#clock.monotonic();
      count = this.#countAt(beganAt);
      for (const work of this.#waiting.splice(0, count)) work();
    });
    // runs right after the callback above and the continuations of the promises it settled
    setImmediate(() => {
      const endedAt = this.#clock.monotonic();
      this.#isScheduled = this.#waiting.length > 0;
      this.#before = this.#isScheduled ? { endedAt, pieceMs: (endedAt - beganAt) / count } : undefined;
      if (this.#isScheduled) this.#schedule();
    });
  }

  #countAt(now: number): number {
    if (this.#before === undefined) return 1;
    const { endedAt, pieceMs } = this.#before;
    const count = Math.floor(Math.max(now - endedAt, MIN_SLICE_MS) / pieceMs);
    return Math.max(1, Math.min(count, MAX_PER_TICK));
  }
}
