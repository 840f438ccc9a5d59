/**
 * An AMQP queue that may not use the topic of its name is stored in a separate one. The configuration knows that topic
 * by the queue's name too.
 */
import type { TopicOverrides } from '../topic.ts';

export const SEPARATE_QUEUE_PREFIX = 'amqp-.';

/** The queue's name, which the topic's name may have shortened. Without it, the rest of that name is the queue's. */
export const QUEUE_NAME_ANNOTATION = 'robust.queue-name';

export function queueOfSeparateTopic(name: string, { annotations }: TopicOverrides = {}): string | undefined {
  if (!name.startsWith(SEPARATE_QUEUE_PREFIX)) return undefined;
  return annotations?.[QUEUE_NAME_ANNOTATION] ?? name.slice(SEPARATE_QUEUE_PREFIX.length);
}
