/** Undoes the topic settings with which releases up to 0.1.3 protected a queue's messages. A hold does that instead. */
import type { Topic, TopicOverrides, TopicSettings } from '@robustmq/core';

/** Set by releases up to 0.1.2 while a queue's retention replaces the topic's. The value is a {@link Suspension}. */
export const SUSPENSION_ANNOTATION = 'amqp.suspended-retention';
const LIMITS = ['ms', 'bytes'] as const;

type Limits = TopicSettings['retention'];
type Retention = NonNullable<TopicOverrides['retention']>;

interface Suspension extends Readonly<Limits> {
  readonly queue: string;
  /** The topic's overrides to restore. Null means that it had none. */
  readonly own: { readonly ms: number | null; readonly bytes: number | null };
}

/** The retention to restore when a queue claims the topic. 015ad3f6 also leaves the suspension of a deleted queue. */
export function retentionForClaim(topic: Topic, queueId: string, needed: Limits): Retention {
  const suspender = suspensionOf(topic)?.queue ?? queueId;
  return retentionToRestore(topic, suspender, suspender === queueId ? needed : { ms: -1, bytes: -1 });
}

/**
 * The retention to restore when the queue releases the topic. A limit that an operator has changed since the queue
 * replaced it is left alone.
 */
export function retentionToRestore(topic: Topic, queueId: string, needed: Limits): Retention {
  const suspended = suspensionOf(topic);
  if (suspended?.queue !== queueId) return {};
  const untouched = LIMITS.filter((limit) =>
    [needed[limit], suspended[limit]].includes(topic.settings.retention[limit]),
  );
  return Object.fromEntries(untouched.map((limit) => [limit, suspended.own[limit]]));
}

/** Removes the overrides that kept all records from a topic that a queue has created. */
export function resetsOf({ settings, origins }: Topic): TopicOverrides | undefined {
  const { retention, messageTtlMs, cleanup } = settings;
  if (origins['retention.ms'] !== 'topic' || retention.ms >= 0 || settings.protected === true) return undefined;
  return {
    retention: { ms: null, ...(retention.bytes < 0 && { bytes: null }) },
    ...(messageTtlMs === -1 && { messageTtlMs: null }),
    ...(cleanup === 'delete' && { cleanup: null }),
  };
}

function suspensionOf(topic: Topic): Suspension | undefined {
  return JSON.parse(topic.annotations?.[SUSPENSION_ANNOTATION] ?? 'null') ?? undefined;
}
