/**
 * A restore or a promotion stores the retention in force with the topic, so that the new rules cannot shorten it. An
 * annotation remembers where it came from, because only a written one wins over the readers.
 */
import type { Topic, TopicOverrides } from '../topic.ts';
import { mergeOverrides } from './settings.ts';

export const RETENTION_ORIGIN_ANNOTATION = 'robust.retention-origin';

/** `inherited`: from the defaults, or from a mirror's source. */
type RetentionOrigin = 'written' | 'inherited';

export function retentionOriginAnnotation(origin: RetentionOrigin): Readonly<Record<string, string>> {
  return { [RETENTION_ORIGIN_ANNOTATION]: origin };
}

export function retentionOriginOf({ origins }: Pick<Topic, 'origins'>): RetentionOrigin {
  return /^(topic$|rule )/.test(origins['retention.ms'] ?? '') ? 'written' : 'inherited';
}

/** Call this before storing a retention with a topic on nobody's request. */
export function withRetentionOrigin(own: TopicOverrides): TopicOverrides {
  return own.annotations?.[RETENTION_ORIGIN_ANNOTATION] === undefined ? marked(own) : own;
}

/** A topic's overrides after somebody has asked for `changes`. */
export function alteredOverrides(own: TopicOverrides, changes: TopicOverrides): TopicOverrides {
  const merged = mergeOverrides(own, changes);
  const isMarked = own.annotations?.[RETENTION_ORIGIN_ANNOTATION] !== undefined;
  return isMarked && changes.retention?.ms !== undefined ? marked(merged) : merged;
}

function marked(own: TopicOverrides): TopicOverrides {
  const origin = own.retention?.ms === undefined ? 'inherited' : 'written';
  return mergeOverrides(own, { annotations: retentionOriginAnnotation(origin) });
}
