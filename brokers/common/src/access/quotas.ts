import type { Clock, Quota, QuotaMeter, QuotaUse } from '@robustmq/core';
import { lruCache, RateLimiter } from '@robustmq/core/internal/runtime';

/** Matches each user or client that has no quota of its own. */
const WILDCARD = '*';
/** The longest a client is throttled, however far it exceeds its quota. */
const MAX_WAIT_MS = 30_000;
const MAX_BUCKETS = 100_000;

const LIMITS = ['bytesIn', 'bytesOut', 'messagesIn', 'messagesOut'] as const;

/** The identity that a client's usage is charged to. */
export interface QuotaIdentity {
  readonly user: string;
  readonly clientId: string;
  readonly protocol: string;
}

/** Finds the quota that applies to a client, and tracks recent usage on this node. */
export class QuotaTracker {
  readonly #clock: Clock;
  #quotas: ReadonlyMap<string, Quota> = new Map();
  /** Token buckets by quota and client, oldest first. */
  readonly #buckets = lruCache<string, QuotaBucket>(MAX_BUCKETS);
  #version = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  set(quotas: Iterable<Quota>): void {
    this.#quotas = new Map([...quotas].map((quota) => [quotaKey(quota), quota]));
    this.#buckets.clear();
    this.#version++;
  }

  meter(metered: QuotaIdentity): QuotaMeter {
    let version = -1;
    let bucket: QuotaBucket | undefined;
    return {
      take: (use) => {
        if (this.#quotas.size === 0) return 0;
        if (version !== this.#version) {
          version = this.#version;
          bucket = this.#bucketOf(metered);
        }
        return bucket?.take(use, this.#clock.monotonic()) ?? 0;
      },
    };
  }

  #bucketOf({ user, clientId, protocol }: QuotaIdentity): QuotaBucket | undefined {
    const quota = this.#find({ user, clientId, protocol });
    if (quota === undefined) return undefined;
    const scope = [quota.user && user, quota.clientId && clientId].map((part) => part ?? '');
    const key = `${quotaKey(quota)}\n${scope.join('\n')}`;
    let bucket = this.#buckets.get(key);
    if (bucket === undefined) {
      bucket = new QuotaBucket(quota, this.#clock);
      this.#buckets.set(key, bucket);
    }
    return bucket;
  }

  /** The most specific quota, in Kafka's order: user quotas before client quotas. */
  #find({ user, clientId, protocol }: QuotaIdentity): Quota | undefined {
    for (const scope of [
      ...[{ user, clientId }, { user, clientId: WILDCARD }, { user }],
      ...[{ user: WILDCARD, clientId }, { user: WILDCARD, clientId: WILDCARD }, { user: WILDCARD }],
      ...[{ clientId }, { clientId: WILDCARD }, {}],
    ])
      for (const protocolScope of [{ protocol }, {}]) {
        const quota = this.#quotas.get(quotaKey({ ...scope, ...protocolScope }));
        if (quota !== undefined) return quota;
      }
    return undefined;
  }
}

export function quotaKey({
  user = '',
  clientId = '',
  protocol = '',
}: Pick<Quota, 'user' | 'clientId' | 'protocol'>): string {
  return JSON.stringify([user, clientId, protocol]);
}

/** Each limit of a quota allows a burst of one second's worth. */
class QuotaBucket {
  readonly #limiters: { [Name in (typeof LIMITS)[number]]?: RateLimiter } = {};

  constructor(quota: Quota, clock: Clock) {
    for (const name of LIMITS) {
      const rate = quota[name];
      if (rate !== undefined) this.#limiters[name] = new RateLimiter(clock, { rate });
    }
  }

  /** Charges the usage to the bucket. @returns how long to throttle the client, in ms */
  take(use: QuotaUse, now: number): number {
    let waitMs = 0;
    for (const name of LIMITS) {
      const count = use[name];
      if (count !== undefined) waitMs = Math.max(waitMs, this.#limiters[name]?.take(count, now) ?? 0);
    }
    return Math.min(Math.ceil(waitMs), MAX_WAIT_MS);
  }
}
