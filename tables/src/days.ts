export const DAY_MS = 86_400_000;
/** In April 1970. Until the year 2286, a time in seconds is below it. */
export const MIN_PLAUSIBLE_MS = 10_000_000_000;

/** Days since 1970, in UTC. */
export function dayOf(wallMs: number): number {
  return Math.floor(wallMs / DAY_MS);
}

/** Whether timestamps that are unset or in seconds fall on this day. */
export function isUndated(day: number): boolean {
  return day >= -1 && day <= dayOf(MIN_PLAUSIBLE_MS);
}

/** Such as `2026-03-01`. */
export function dayName(day: number): string {
  return new Date(day * DAY_MS).toISOString().slice(0, 10);
}
