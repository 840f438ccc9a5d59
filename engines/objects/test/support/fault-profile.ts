import type { Random } from '@robustmq/core';
import type { StoreErrorKind } from '../../src/store/port.ts';

/** The fault profile of a network and a store. Probabilities range from 0 to 1 and apply per request. */
export interface FaultProfile {
  /** The maximum delay in each direction, which lets requests overtake each other. 0 disables it. */
  readonly delayMs: number;
  /** The maximum additional microtask turns in each direction, which reorder simultaneous requests without a clock. */
  readonly turns: number;
  /** The request never arrives. */
  readonly lost: number;
  /** The request is applied, but the reply is lost. */
  readonly replyLost: number;
  /** The request arrives up to {@link FaultProfile.lateMs} after the caller gave up. */
  readonly late: number;
  readonly lateMs: number;
  /** 503 SlowDown. */
  readonly slowDown: number;
  /** Status 500, whether or not the request was applied. */
  readonly server: number;
  /** The response to a read is truncated. */
  readonly truncated: number;
}

export const NO_FAULTS: FaultProfile = {
  delayMs: 0,
  turns: 0,
  lost: 0,
  replyLost: 0,
  late: 0,
  lateMs: 0,
  slowDown: 0,
  server: 0,
  truncated: 0,
};

export const HEAVY_FAULTS: FaultProfile = {
  delayMs: 400,
  turns: 5,
  lost: 0.05,
  replyLost: 0.05,
  late: 0.03,
  lateMs: 600_000,
  slowDown: 0.03,
  server: 0.03,
  truncated: 0.03,
};

/** What happens to one request. */
export type RequestOutcome =
  | { readonly kind: 'served' }
  /** No response arrives: the connection is reset, or stays silent until the caller times out. */
  | { readonly kind: 'lost' | 'reply-lost'; readonly silent: boolean }
  | { readonly kind: 'late'; readonly byMs: number }
  | { readonly kind: 'answered'; readonly trouble: StoreErrorKind; readonly applied: boolean };

/**
 * Draws the same random numbers for every request, so that changing one probability does not affect the rest of a run.
 */
export function drawOutcome(profile: FaultProfile, random: Random, isRead: boolean): RequestOutcome {
  const draw = random.next();
  const second = random.next();
  let from = 0;
  const hit = (chance: number): boolean => {
    const isHit = draw >= from && draw < from + chance;
    from += chance;
    return isHit;
  };
  if (hit(profile.lost)) return { kind: 'lost', silent: second < 0.5 };
  if (hit(profile.replyLost)) return { kind: 'reply-lost', silent: second < 0.5 };
  if (hit(profile.late)) return { kind: 'late', byMs: second * profile.lateMs };
  if (hit(profile.slowDown)) return { kind: 'answered', trouble: 'slow-down', applied: false };
  if (hit(profile.server)) return { kind: 'answered', trouble: 'server', applied: second < 0.5 };
  if (isRead && hit(profile.truncated)) return { kind: 'answered', trouble: 'truncated', applied: false };
  return { kind: 'served' };
}
