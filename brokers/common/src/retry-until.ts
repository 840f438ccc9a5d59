import { type Clock, isStorageError, RobustError } from '@robustmq/core';
import { Backoff, sleep } from '@robustmq/core/internal/runtime';

const FIRST_RETRY_MS = 50;
const MAX_RETRY_MS = 5000;
/** The maximum delay for a shard that is moving to another node, which is usually quick. */
const MOVING_RETRY_MS = 250;

/** Whether the shard's owner is not responding or no longer owns it. Another node may take over shortly. */
export function isOwnerUnavailable(error: unknown): boolean {
  return isStorageError(error, 'NODE_DOWN', 'NOT_OWNER', 'TIMEOUT', 'CLOSED');
}

/** Backoff for calls to a shard. Its delays stay short while the shard is moving to another node. */
export class ShardBackoff {
  readonly #backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);

  /** Returns the delay before retrying a call that failed with `error`. */
  after(error: unknown): number {
    return this.#backoff.next(isOwnerUnavailable(error) ? MOVING_RETRY_MS : MAX_RETRY_MS);
  }
}

/** @throws an error that is not retryable, or the last error once `giveUpAt` is reached */
export async function retryUntil<Result>(clock: Clock, giveUpAt: number, call: () => Promise<Result>): Promise<Result> {
  const backoff = new ShardBackoff();
  for (;;) {
    try {
      return await call();
    } catch (error) {
      const isRetryable = error instanceof RobustError && error.retryable && !isStorageError(error, 'CLOSED');
      const delay = backoff.after(error);
      if (!isRetryable || clock.monotonic() + delay >= giveUpAt) throw error;
      await sleep({ clock }, delay);
    }
  }
}

/**
 * How long to wait for a shard that another node is taking over. Limited because its data may be on the disk of a node
 * that is down.
 */
const MOVE_TIMEOUT_MS = 10_000;

/** Tracks how long a shard has been unavailable while it moves between nodes. */
export class ShardOutage {
  readonly #clock: Clock;
  #since: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Whether the shard is unavailable but still expected back shortly. */
  get isShort(): boolean {
    return this.#since !== undefined && this.#clock.monotonic() - this.#since < MOVE_TIMEOUT_MS;
  }

  /** Records the error of the latest call. Pass `undefined` when the shard is available. */
  note(error: unknown): void {
    if (isOwnerUnavailable(error)) this.#since ??= this.#clock.monotonic();
    else this.#since = undefined;
  }
}
