import type { Clock, SerializedError } from '@robustmq/core';
import { describeMissing, missingFeatures, releaseHas, type UsedFeatures } from '@robustmq/core/internal';

/** A node that lists no features is admitted at this request of a series. */
const REQUESTS = 6;
/** A longer pause begins a new series. Commit a633bc55 asks again after 400 ms, or after its next inquiry. */
const MAX_PAUSE_MS = 3000;

/**
 * Refuses new nodes that lack a used feature. Commits 015ad3f6 and a633bc55 send the same request, without their
 * features, but only a633bc55 repeats it after a retriable refusal. The other one prints the refusal and exits.
 */
export class JoinFence {
  readonly #clock: Clock;
  /** By the id of the data directory. */
  readonly #series = new Map<string, { readonly count: number; readonly at: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  refusal(
    used: UsedFeatures,
    { disk, features = [] }: { readonly disk: string; readonly features?: readonly string[] },
  ): SerializedError | undefined {
    const missing = missingFeatures(used, { features });
    if (missing.length === 0) return undefined;
    const [message, { hint }] = describeMissing(used, missing);
    if (features.length > 0 || Object.values(used).some((since) => !releaseHas('a633bc55', since)))
      return { code: 'JOIN_REFUSED', message, hint, retryable: false };
    if (this.#count(disk) >= REQUESTS) return undefined;
    return {
      code: 'META_UNAVAILABLE',
      message: `this cluster admits only release a633bc55 or later, because it uses ${missing.join(', ')}`,
      hint: 'Such a node joins within seconds. Upgrade an older one, or see `robust-server rollback check 015ad3f6` on a member',
      retryable: true,
    };
  }

  #count(disk: string): number {
    const now = this.#clock.monotonic();
    for (const [other, { at }] of this.#series) if (now - at > MAX_PAUSE_MS) this.#series.delete(other);
    const count = (this.#series.get(disk)?.count ?? 0) + 1;
    this.#series.set(disk, { count, at: now });
    return count;
  }
}
