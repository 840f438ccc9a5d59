import { machineTime } from '../deletion-clock.ts';
import type { Clock } from '../world.ts';
import { Backoff } from './backoff.ts';
import { settlesWithin } from './timeout.ts';

const RENEW_BEFORE_EXPIRY_MS = 300_000;
/** Credentials without an expiry are reloaded after this long, because their file may have been updated. */
const REREAD_MS = 60_000;
/** How long a renewal may delay callers whose credentials are still valid. */
const GRACE_MS = 1000;
/** Also the least time between renewals: a service may return the same credentials until shortly before they expire. */
const FIRST_RETRY_MS = 2000;
const MAX_RETRY_MS = 30_000;

export interface RenewalOptions<T> {
  readonly clock: Clock;
  /** After this long a call of `find` counts as failed, though its result is still used if it arrives. */
  readonly timeoutMs: number;
  find(): Promise<T>;
  /** In wall time. */
  expiryOf(credentials: T): number | undefined;
}

/**
 * Caches credentials, and renews them before they expire. Concurrent callers share one renewal. The returned function
 * rejects only if there never were any credentials: whether old ones still work is for their service to decide.
 */
export function renewing<T>({ clock, timeoutMs, find, expiryOf }: RenewalOptions<T>): () => Promise<T> {
  const backoff = new Backoff(FIRST_RETRY_MS, MAX_RETRY_MS);
  let current: { readonly credentials: T; readonly expiresAt: number; readonly attempt: number } | undefined;
  let renewal: { readonly ended: Promise<void>; readonly graceEnded: Promise<unknown> } | undefined;
  let renewAt = Number.NEGATIVE_INFINITY;
  let attempts = 0;
  let failure: unknown;

  const load = async (attempt: number): Promise<void> => {
    const credentials = await find();
    if (current !== undefined && current.attempt > attempt) return;
    const leftMs = (expiryOf(credentials) ?? Number.POSITIVE_INFINITY) - machineTime(clock);
    const freshMs = Number.isFinite(leftMs) ? Math.max(leftMs - RENEW_BEFORE_EXPIRY_MS, FIRST_RETRY_MS) : REREAD_MS;
    current = { credentials, expiresAt: clock.monotonic() + leftMs, attempt };
    renewAt = clock.monotonic() + freshMs;
    backoff.reset();
  };

  const renew = async (): Promise<void> => {
    try {
      if (!(await settlesWithin(clock, timeoutMs, load(++attempts))))
        throw new Error(`no answer within ${timeoutMs} ms`);
    } catch (error) {
      failure = error;
      if (current !== undefined) renewAt = Math.max(renewAt, clock.monotonic() + backoff.next());
    }
    renewal = undefined;
  };

  return async () => {
    if (clock.monotonic() >= renewAt) {
      if (renewal === undefined) {
        const ended = renew();
        renewal = { ended, graceEnded: settlesWithin(clock, GRACE_MS, ended) };
      }
      const isValid = current !== undefined && clock.monotonic() + GRACE_MS < current.expiresAt;
      await (isValid ? renewal.graceEnded : renewal.ended);
    }
    if (current === undefined) throw failure;
    return current.credentials;
  };
}
