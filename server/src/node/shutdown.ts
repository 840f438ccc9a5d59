/** Stops the parts of a node in the reverse of their start order, within a deadline. */

import { type Clock, type Logger, RobustError, type Timer } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal/runtime';

/**
 * Minimum total time for a graceful stop, in which the brokers drain and then the storage. A short
 * `node.drainTimeoutMs` does not reduce it.
 */
const MIN_GRACEFUL_MS = 20_000;
/**
 * Time allowed after the graceful period for closing files and threads. With the default settings the whole stop stays
 * below 30 s.
 */
const CLOSE_MS = 8000;
/** How often a stop checks whether Meta is available. Appends to the local disk finish within the first interval. */
const META_CHECK_MS = 1000;

export interface ShutdownOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly drainTimeoutMs: number;
}

export interface StopSteps {
  /** Finishes the requests of clients. */
  drain(): Promise<unknown>;
  isMetaAvailable(): boolean;
  /**
   * Fails everything that still waits for storage or for Meta, so that the remaining parts close at once. Called at
   * most once.
   */
  abandon(): void;
}

interface Part {
  readonly name: string;
  readonly isStorage?: true;
  close(): Promise<void>;
}

export class Shutdown {
  readonly #options: ShutdownOptions;
  /** In start order. A part stays here until it has closed. */
  readonly #open: Part[] = [];
  /** Resolves `META_CHECK_MS` after `StopSteps.abandon` was called. */
  readonly #storageGone = Promise.withResolvers<void>();

  constructor(options: ShutdownOptions) {
    this.#options = options;
  }

  /** Registers a part that has just been opened. */
  add(name: string, close: () => Promise<void>): void {
    this.#open.push({ name, close });
  }

  /** Registers the part that seals the segments. Once it has closed, the stop no longer needs Meta. */
  addStorage(close: () => Promise<void>): void {
    this.#open.push({ name: 'storage', isStorage: true, close });
  }

  /**
   * Registers a part that keeps all its state in storage, such as a broker. Once storage is abandoned it can save
   * nothing, so the stop waits for it only briefly.
   */
  addStorageClient(name: string, close: () => Promise<void>): void {
    this.add(name, () => Promise.race([close(), this.#storageGone.promise]));
  }

  /**
   * Drains, then closes every part.
   * @throws STOP_TIMED_OUT: some parts are still open, and may hold threads that never return
   */
  async stop(steps: StopSteps): Promise<void> {
    const { clock, drainTimeoutMs } = this.#options;
    const gracefulMs = Math.max(MIN_GRACEFUL_MS, 2 * drainTimeoutMs);
    const deadline = clock.monotonic() + gracefulMs + CLOSE_MS;
    const abandoned = Promise.withResolvers<void>();
    const timedOut = Promise.withResolvers<void>();
    let isAbandoned = false;
    let timer: Timer;
    const check = (): void => {
      const leftMs = deadline - clock.monotonic();
      if (leftMs <= 0) {
        timedOut.resolve();
        return;
      }
      timer = clock.timer(Math.min(META_CHECK_MS, leftMs), check);
      if (isAbandoned) this.#storageGone.resolve();
      if (isAbandoned || (leftMs > CLOSE_MS && steps.isMetaAvailable())) return;
      isAbandoned = true;
      const reason = leftMs > CLOSE_MS ? 'Meta is unavailable' : `the stop has taken ${gracefulMs} ms`;
      if (this.#open.some(({ isStorage }) => isStorage))
        this.#options.logger.warn({}, `${reason}: failing the requests in flight and closing without sealing segments`);
      steps.abandon();
      abandoned.resolve();
    };
    timer = clock.timer(META_CHECK_MS, check);
    try {
      const closed = this.drain(Promise.race([steps.drain(), abandoned.promise])).then(() => this.closeAll());
      const isClosed = await Promise.race([closed.then(() => true), timedOut.promise]);
      if (isClosed !== true) throw this.#timedOut(gracefulMs + CLOSE_MS);
    } finally {
      timer.cancel();
    }
  }

  /** Waits for `drained`, but no longer than `node.drainTimeoutMs`. Never rejects. */
  async drain(drained: Promise<unknown>, onTimeout: () => void = () => {}): Promise<void> {
    const { clock, logger, drainTimeoutMs } = this.#options;
    const ended = drained.catch((error: unknown) => logger.error({ err: error }, 'draining failed'));
    if (await settlesWithin(clock, drainTimeoutMs, ended)) return;
    logger.warn({}, `draining took longer than ${drainTimeoutMs} ms; continuing the shutdown`);
    onTimeout();
  }

  /** Closes all parts in reverse order. A part that fails to close does not keep the others open. */
  async closeAll(): Promise<void> {
    const { clock, logger } = this.#options;
    for (let part = this.#open.at(-1); part !== undefined; part = this.#open.at(-1)) {
      const since = clock.monotonic();
      try {
        await part.close();
        logger.debug({ part: part.name, ms: Math.round(clock.monotonic() - since) }, 'closed');
      } catch (error) {
        logger.error({ err: error }, `closing ${part.name} failed`);
      }
      this.#open.pop();
    }
  }

  #timedOut(deadlineMs: number): RobustError {
    const [stuck, ...waiting] = this.#open.map(({ name }) => name).reverse();
    const others = waiting.length === 0 ? '' : `; also still open: ${waiting.join(', ')}`;
    return new RobustError('STOP_TIMED_OUT', `${stuck} has not closed ${deadlineMs} ms after the stop began${others}`, {
      hint: 'Check the disk or store that it uses. The next start recovers as it does after a crash',
    });
  }
}
