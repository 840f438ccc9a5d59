import { sleep } from '../../runtime/async/sleep.ts';
import { StorageError } from '../../runtime/errors.ts';
import type { Clock } from '../../runtime/world.ts';

export interface AppendingLog {
  readonly topic: { readonly id: string };
  readonly heldBytes: number;
}

const POLL_INTERVAL_MS = 10;
const DRAIN_TIMEOUT_MS = 3000;

/** Refuses appends while a table copies a topic's last records. A fence expires, since its node may have died. */
export class AppendFences {
  /** Refuses the appends to all topics for good. */
  permanent: StorageError | undefined;
  readonly #clock: Clock;
  readonly #appending: Iterable<AppendingLog>;
  /** The monotonic time at which each fence expires, by topic id and holder. */
  readonly #until = new Map<string, Map<string, number>>();

  constructor(clock: Clock, appending: Iterable<AppendingLog>) {
    this.#clock = clock;
    this.#appending = appending;
  }

  /** @returns whether the appends that were already admitted have settled in time */
  async fence(topicId: string, leaseMs: number, holder: string): Promise<boolean> {
    const clock = this.#clock;
    const now = clock.monotonic();
    for (const [id, holders] of this.#until)
      for (const [each, until] of holders) if (until <= now) this.release(id, each);
    this.#until.set(topicId, (this.#until.get(topicId) ?? new Map()).set(holder, now + leaseMs));
    while ([...this.#appending].some(({ topic, heldBytes }) => topic.id === topicId && heldBytes > 0)) {
      if (clock.monotonic() - now >= DRAIN_TIMEOUT_MS) return false;
      await sleep({ clock }, POLL_INTERVAL_MS);
    }
    return true;
  }

  release(topicId: string, holder: string): void {
    const holders = this.#until.get(topicId);
    if (holders?.delete(holder) && holders.size === 0) this.#until.delete(topicId);
  }

  /** The deletion is over, and the topic may return with the same id. */
  releaseAll(topicId: string): void {
    this.#until.delete(topicId);
  }

  /** The error is retryable, since the deletion may still fail. */
  refusal(topicId: string): StorageError | undefined {
    const holders = this.#until.size === 0 ? undefined : this.#until.get(topicId);
    if (holders === undefined || Math.max(...holders.values()) <= this.#clock.monotonic()) return this.permanent;
    return new StorageError(
      'NODE_DOWN',
      'the topic is being deleted or its node is stopping, so it accepts no more records',
    );
  }
}
