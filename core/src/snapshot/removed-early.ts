/** Finds a loss that left no mark: after a change of the configuration file, or by a node of an older release. */
import type { Topic } from '../adapter.ts';
import { isHeldByQueue } from '../settings/hold.ts';
import { isInternal } from '../settings/internal.ts';
import type { SavedSegment, SavedTopic } from './format.ts';

/** Stored annotations contain no null. */
type Stored = Pick<Topic, 'annotations'>;

/** Covers the difference between the nodes' clocks. */
const MARGIN_MS = 60_000;

/** Whether a saved segment should still have had its records at the wall time `at`, as far as a snapshot can tell. */
export function shouldRemain(
  { name, settings, overrides, mirror }: Pick<SavedTopic, 'name' | 'settings' | 'overrides'> & { mirror?: unknown },
  { appendedAt, lost }: SavedSegment,
  at: number,
): boolean {
  const { retention, cleanup, messageTtlMs = -1 } = settings;
  const isRemovedOtherwise = retention.bytes >= 0 || cleanup !== 'delete' || messageTtlMs >= 0 || mirror !== undefined;
  if (lost || isRemovedOtherwise || isInternal(name) || isHeldByQueue(overrides as Stored)) return false;
  return retention.ms < 0 || appendedAt + retention.ms > at + MARGIN_MS;
}
