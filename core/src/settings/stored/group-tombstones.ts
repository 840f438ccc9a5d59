import { GROUP_TOMBSTONE_MS } from '../internal.ts';

/** What releases up to 0.1.3 stored for every internal topic. */
const OLD_DEFAULT_MS = 60_000;

/** Replaces the old default of `__groups`, which is too short for lag monitors. */
export function deleteRetentionOf(name: string, storedMs: unknown): unknown {
  return name === '__groups' && storedMs === OLD_DEFAULT_MS ? GROUP_TOMBSTONE_MS : storedMs;
}
