import type { Topic, TopicSettings } from '../topic.ts';

/** Seven days. It waits for durable readers, unlike a retention that somebody has written. */
export const BUILT_IN_RETENTION_MS = 604_800_000;

type Resolved = Pick<Topic, 'settings' | 'origins'>;

/** Whether the topic, a rule or the defaults say how long records stay. Defaults that repeat the built-in do not. */
export function isRetentionWritten({ settings, origins }: Resolved): boolean {
  return origins['retention.ms'] !== 'default' || settings.retention.ms !== BUILT_IN_RETENTION_MS;
}

/** The part of a topic's retention that does not wait for durable readers. There is no built-in size limit. */
export function writtenRetention(topic: Resolved, retention: TopicSettings['retention']): TopicSettings['retention'] {
  return isRetentionWritten(topic) ? retention : { ...retention, ms: -1 };
}

/** Takes a topic's own seven days for the built-in retention. */
export function withBuiltInRetention({ settings, origins }: Resolved): Resolved {
  const isBuiltIn = origins['retention.ms'] === 'topic' && settings.retention.ms === BUILT_IN_RETENTION_MS;
  return { settings, origins: isBuiltIn ? { ...origins, 'retention.ms': 'default' } : origins };
}
