import { queueOfSeparateTopic, SEPARATE_QUEUE_PREFIX } from '../settings/separate-queues.ts';
import { globMatches } from '../settings/settings.ts';

/**
 * Whether a source's `topics` or `groups` select the name. A pattern with a leading `!` excludes, in any position. The
 * separate topic of a queue also matches by the queue's name, unless a pattern for separate topics selects it.
 */
export function selects(patterns: readonly string[], name: string): boolean {
  const isExplicit = patterns.some((one) => one.startsWith(SEPARATE_QUEUE_PREFIX) && globMatches(one, name));
  const queue = isExplicit ? undefined : queueOfSeparateTopic(name);
  const matches = (one: string): boolean => globMatches(one, name) || (queue !== undefined && globMatches(one, queue));
  return (
    patterns.some((one) => !one.startsWith('!') && matches(one)) &&
    !patterns.some((one) => one.startsWith('!') && matches(one.slice(1)))
  );
}
