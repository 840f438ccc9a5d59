/**
 * The annotation that stores the user who set a topic's `deadLetterTopic`. It is absent if that user is unknown, as for
 * a setting from the configuration or from an anonymous client.
 */
import { type Authorizer, type Operation, type Principal, RobustError, type Topic } from '@robustmq/core';
import { storedPrincipal } from '../access/stored-principal.ts';
import { ANONYMOUS } from '../topics/tenancy.ts';

const ANNOTATION = 'queue.dead-letter-author';

/** The annotation to store with the setting; without a principal it removes the author. */
export function deadLetterAuthorAnnotation(principal: Principal | undefined): Record<string, string | null> {
  const isAnonymous = principal === undefined || (principal.name === ANONYMOUS.name && principal.role === undefined);
  return { [ANNOTATION]: isAnonymous ? null : JSON.stringify(storedPrincipal(principal)) };
}

export function hasDeadLetterAuthor(topic: Topic): boolean {
  return topic.annotations?.[ANNOTATION] !== undefined;
}

export function mayDeadLetterAuthor(authorizer: Authorizer, topic: Topic, operation: Operation, name: string): boolean {
  const stored = topic.annotations?.[ANNOTATION];
  return stored === undefined || authorizer.wouldAllow(JSON.parse(stored), operation, { type: 'topic', name });
}

/**
 * @throws NOT_AUTHORIZED if the user who set the topic's `deadLetterTopic` may no longer perform `operation` on
 * `target`
 */
export function checkDeadLetterAuthor(
  authorizer: Authorizer,
  topic: Topic,
  operation: Operation,
  target: string,
): void {
  const stored = topic.annotations?.[ANNOTATION];
  if (stored === undefined) return;
  const author: Principal = JSON.parse(stored);
  if (authorizer.authorize(author, operation, { type: 'topic', name: target })) return;
  throw new RobustError(
    'NOT_AUTHORIZED',
    `${author.name} set the dead-letter topic of ${topic.name}, and may no longer ${operation} ${target}`,
    {
      hint: `Restore the permission, or run as another user: robust-server topic alter ${topic.name} --dead-letter-topic ${target}`,
    },
  );
}
