import type { Clock } from '@robustmq/core';
import { RecentCheck } from '@robustmq/core/internal/runtime';
import type { ObjectBackend } from './backend.ts';
import type { Meter } from './store/meter.ts';

/** Rules count in days, so this warns before a new one deletes what is written from then on. */
const INTERVAL_MS = 3_600_000;

/**
 * Returns a function that looks for an expiry rule, unless it has done so recently. No age is safe, because the marker
 * is written once, and a snapshot reuses the files of older ones. If the rules cannot be read, the last result stands.
 */
export function expiryCheck(
  { expiryRule, place }: ObjectBackend,
  usedFolders: () => readonly string[],
  { clock, meter, warn }: { readonly clock: Clock; readonly meter: Meter; warn(warning: string | undefined): void },
): () => Promise<void> {
  const checked = new RecentCheck(clock);
  const check = async (): Promise<void> => {
    checked.begin()();
    const folders = usedFolders();
    if (expiryRule !== undefined) meter.count('GET', { result: 'ok', seconds: 0, bytesOut: 0, bytesIn: 0 });
    const rule = await expiryRule?.(folders);
    warn(
      rule === undefined
        ? undefined
        : `The ${place.noun}'s lifecycle rule "${rule}" expires objects that are still needed, such as segments, manifests and the files of current snapshots. Remove its expiration, or exclude ${folders.join(', ')}: the node deletes what it no longer needs`,
    );
  };
  return async () => void (await checked.within(INTERVAL_MS, check)?.catch(() => {}));
}
