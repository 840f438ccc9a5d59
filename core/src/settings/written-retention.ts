import type { Topic, TopicOverrides, TopicSettings } from '../topic.ts';
import { RETENTION_ORIGIN_ANNOTATION } from './retention-origin.ts';

/** Seven days. It waits for durable readers, unlike a retention that somebody has written. */
export const BUILT_IN_RETENTION_MS = 604_800_000;

type Resolved = Pick<Topic, 'settings' | 'origins'>;

/**
 * Whether the topic, a rule or the defaults say how long records stay. Defaults that repeat the built-in value change
 * nothing: see docs/decisions/114-owed-records.md.
 */
export function isRetentionWritten({ settings, origins }: Resolved): boolean {
  return origins['retention.ms'] !== 'default' || settings.retention.ms !== BUILT_IN_RETENTION_MS;
}

/** The part of a topic's retention that does not wait for durable readers. There is no built-in size limit. */
export function writtenRetention(topic: Resolved, retention: TopicSettings['retention']): TopicSettings['retention'] {
  return isRetentionWritten(topic) ? retention : { ...retention, ms: -1 };
}

/** Whether the topic's own retention is the built-in one, which a restore or a promotion has stored with it. */
export function carriesBuiltInRetention({ retention, annotations }: TopicOverrides): boolean {
  return annotations?.[RETENTION_ORIGIN_ANNOTATION] === 'inherited' && retention?.ms === BUILT_IN_RETENTION_MS;
}
