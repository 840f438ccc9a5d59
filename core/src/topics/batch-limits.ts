/** Warnings about engines and tiers that may be unable to hold a topic's batches. */

import { formatUnit } from '../runtime/units.ts';
import { instancesOf } from '../settings/tiers.ts';
import type { Topic } from '../topic.ts';

type LimitOf = (instance: string) => number | undefined;

/** A rule and a topic's own settings are validated separately, so together they can exceed a limit. */
export function exceededLimitWarnings({ settings }: Topic, limitOf: LimitOf): string[] {
  return instancesOf(settings).flatMap((instance) => {
    const limit = limitOf(instance) ?? Number.POSITIVE_INFINITY;
    if (limit >= settings.maxMessageBytes) return [];
    return `${describeLimit(instance, limit)}, but the topic accepts ${formatUnit('bytes', settings.maxMessageBytes)}: lower maxMessageBytes`;
  });
}

/**
 * For a change of settings. The size of the largest stored batch is not recorded, so this cannot be certain.
 * @param largestSegmentBytes no batch is larger
 */
export function storedBatchWarnings(
  { before, after }: { readonly before: Topic; readonly after: Topic },
  limitOf: LimitOf,
  largestSegmentBytes: number = Number.POSITIVE_INFINITY,
): string[] {
  const { settings, origins } = before;
  // a limit that someone has set may have been higher, and a mirror ignores it
  const isDefault = origins.maxMessageBytes === 'default' && before.mirror === undefined;
  const accepted = isDefault ? settings.maxMessageBytes : (limitOf(settings.engine) ?? settings.maxMessageBytes);
  return instancesOf(after.settings).flatMap((instance) => {
    const limit = limitOf(instance) ?? Number.POSITIVE_INFINITY;
    if (instancesOf(settings).includes(instance) || limit >= Math.min(accepted, largestSegmentBytes)) return [];
    return `${describeLimit(instance, limit)}, but the topic may already hold larger ones: a segment with such a batch cannot move there, and holds back later segments`;
  });
}

function describeLimit(instance: string, limit: number): string {
  return `engine ${instance} takes batches of up to ${formatUnit('bytes', limit)}`;
}
