/** An AMQP queue that may not use the topic of its name is stored in a separate one. Topic rules follow it there. */
import type { TopicOverrides } from '../adapter.ts';

export const SEPARATE_QUEUE_PREFIX = 'amqp-.';

/**
 * The queue's name, which the topic's name may have shortened. A topic without it was created while the rules for that
 * name did not apply, so they must not put its records at risk until an operator accepts them.
 */
export const QUEUE_NAME_ANNOTATION = 'robust.queue-name';
/** Set on such a topic once an operator has accepted them. Unlike the queue's name, it changes no subject. */
export const RULES_ACCEPTED_ANNOTATION = 'robust.queue-rules-accepted';

export function queueOfSeparateTopic(name: string, { annotations }: TopicOverrides = {}): string | undefined {
  if (!name.startsWith(SEPARATE_QUEUE_PREFIX)) return undefined;
  return annotations?.[QUEUE_NAME_ANNOTATION] ?? name.slice(SEPARATE_QUEUE_PREFIX.length);
}
