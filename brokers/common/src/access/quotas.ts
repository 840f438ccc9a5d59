import type { Clock, Quota, QuotaMeter, QuotaUse } from '@robustmq/core';
import { lruCache } from '@robustmq/core/internal/runtime';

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
  readonly #buckets = lruCache<string, TokenBucket>(MAX_BUCKETS);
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
    let bucket: TokenBucket | undefined;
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

  #bucketOf({ user, clientId, protocol }: QuotaIdentity): TokenBucket | undefined {
    const quota = this.#find({ user, clientId, protocol });
    if (quota === undefined) return undefined;
    const scope = [quota.user && user, quota.clientId && clientId].map((part) => part ?? '');
    const key = `${quotaKey(quota)}\n${scope.join('\n')}`;
    let bucket = this.#buckets.get(key);
    if (bucket === undefined) {
      bucket = new TokenBucket(quota, this.#clock.monotonic());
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

/** A token bucket that holds one second of quota and refills in one second. */
class TokenBucket {
  readonly #limits: Quota;
  readonly #tokens: { [L in (typeof LIMITS)[number]]: number };
  #updatedAt: number;

  constructor(limits: Quota, now: number) {
    this.#limits = limits;
    const { bytesIn = 0, bytesOut = 0, messagesIn = 0, messagesOut = 0 } = limits;
    this.#tokens = { bytesIn, bytesOut, messagesIn, messagesOut };
    this.#updatedAt = now;
  }

  /** Charges the usage to the bucket. @returns how long to throttle the client, in ms */
  take(use: QuotaUse, now: number): number {
    const seconds = (now - this.#updatedAt) / 1000;
    this.#updatedAt = now;
    let waitMs = 0;
    for (const name of LIMITS) {
      const rate = this.#limits[name];
      if (rate === undefined) continue;
      const left = Math.min(rate, this.#tokens[name] + rate * seconds) - (use[name] ?? 0);
      this.#tokens[name] = left;
      if (left < 0 && use[name] !== undefined) waitMs = Math.max(waitMs, (-left / rate) * 1000);
    }
    return Math.min(Math.ceil(waitMs), MAX_WAIT_MS);
  }
}
