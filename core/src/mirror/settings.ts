import type { Topic } from '../adapter.ts';
import type { TopicPolicy } from '../topics/policy.ts';
import type { ResolvedSettings } from '../topics/settings.ts';
import { instancesOf } from '../topics/tiers.ts';
import type { MirrorRow, SourceSettings, TopicMirror } from './state.ts';

/** On a former mirror that was restored from an archive: wall time in ms. */
const RETAINED_SINCE = 'robust.retained-since';

/** @param own the topic's settings without the source's */
export function resolveMirror(row: MirrorRow, own: ResolvedSettings, policy: TopicPolicy): TopicMirror {
  const isOwn = (path: string): boolean => (own.origins[path] ?? 'default') !== 'default';
  const notOwn = (settings: object, prefix = ''): object =>
    Object.fromEntries(Object.entries(settings).filter(([key]) => !isOwn(prefix + key)));
  const hasOwnRetention = isOwn('retention.ms') || isOwn('retention.bytes');
  const { retention, segment, annotations, ...others } = row.settings;
  const limits = instancesOf(own.settings).flatMap((instance) => policy.batchBytesOf?.(instance) ?? []);
  if (others.maxMessageBytes !== undefined) others.maxMessageBytes = Math.min(others.maxMessageBytes, ...limits);
  const taken: SourceSettings = {
    ...notOwn(others),
    // the source's size limit must not cut a longer retention time short
    ...(retention && !hasOwnRetention && { retention }),
    ...(segment && { segment: notOwn(segment, 'segment.') }),
    ...(annotations && { annotations }),
  };
  const state = row.promotion !== undefined ? 'promoting' : row.stop !== undefined ? 'stopped' : 'following';
  return { ...row, state, taken, hasOwnRetention };
}

/** Whether the topic's retention deletes records. A mirror without its own follows the source's log start instead. */
export function appliesRetention({ settings, mirror }: Topic): boolean {
  return settings.cleanup !== 'compact' && mirror?.hasOwnRetention !== false;
}

/**
 * The earliest time from which retention counts. Copies are dated by their records, but the source may have counted
 * from their arrival, and a promotion must not delete what it still had.
 */
export function retainedSince({ promoted, annotations }: Topic): number {
  return promoted?.hadOwnRetention === false ? promoted.at : Number(annotations?.[RETAINED_SINCE]) || 0;
}

/** Carries {@link retainedSince} through an archive, whose restore makes a mirror an ordinary topic. */
export function retentionAnnotations(topic: Topic, now: number): Topic['annotations'] {
  const since = topic.mirror?.hasOwnRetention === false ? Math.floor(now) : retainedSince(topic);
  return since > 0 ? { [RETAINED_SINCE]: String(since) } : undefined;
}

/** The time that stands for a copied batch's append. */
export function dateOfCopy(maxTimestamp: number, now: number): number {
  return maxTimestamp > 0 ? Math.min(maxTimestamp, now) : now;
}
