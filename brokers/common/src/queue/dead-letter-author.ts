/**
 * The user who set a topic's `deadLetterTopic`. Routes from the configuration, an anonymous client or an earlier
 * release have none.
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

/** @throws NOT_AUTHORIZED if the topic's route has an author who may not do this to the target now */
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
