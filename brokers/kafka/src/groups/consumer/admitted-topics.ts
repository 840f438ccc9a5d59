/** Applies the limits to a member's topics, which can grow without the member doing anything. */
import type { StepContext } from '../step-context.ts';
import type { Refusal } from './commands.ts';
import type { ConsumerGroup, ConsumerMember } from './consumer-group.ts';
import { GROUP_TOO_LARGE, MAX_PARTITIONS, MAX_TOPICS, topicsProblem } from './subscription-limits.ts';
import type { ResolvedTopics, SubscribedTopic, TopicLookup } from './subscriptions.ts';
import { haveSameSubscription } from './target.ts';

const WARNING_INTERVAL_MS = 10 * 60 * 1000;

interface SubscriptionRequest {
  /** Undefined for a new member. */
  readonly before: ConsumerMember | undefined;
  readonly requested: Pick<ConsumerMember, 'regex' | 'topicNames'>;
  /** The names that match its regular expression. */
  readonly matches?: readonly string[];
  readonly lookup: TopicLookup;
}

/**
 * Only a new or changed subscription is refused, because clients treat a refusal as fatal. A running member that has
 * outgrown a limit keeps the topics that it had.
 */
export function admittedTopics(
  group: ConsumerGroup | undefined,
  { before, requested, matches = [], lookup }: SubscriptionRequest,
  { now }: StepContext,
): ResolvedTopics | Refusal {
  const resolved = lookup.resolve([...requested.topicNames, ...matches]);
  const problem = topicsProblem(resolved.topics);
  if (problem === undefined && (group?.subscriptions.hasRoomFor(resolved, before?.topicsKey) ?? true)) return resolved;
  const message = problem ?? GROUP_TOO_LARGE;
  if (group === undefined || before === undefined || !haveSameSubscription(before, requested))
    return { error: problem === undefined ? 'GROUP_MAX_SIZE_REACHED' : 'INVALID_REQUEST', message };
  const shouldLog = group.nextWarningAt <= now;
  if (shouldLog) group.nextWarningAt = now + WARNING_INTERVAL_MS;
  lookup.reportOverflow(group.id, message, shouldLog);
  const topics = previousTopics(group, before, resolved.topics);
  return { key: lookup.resolveAny(topics.map(({ name }) => name)).key, topics };
}

/** A replay forgets the previous topics. They are then taken from the assignment, as far as they fit. */
function previousTopics(
  group: ConsumerGroup,
  { topicsKey, target }: ConsumerMember,
  current: readonly SubscribedTopic[],
): SubscribedTopic[] {
  const { subscriptions } = group;
  const ids = subscriptions.idsOf(topicsKey);
  const own = current.filter(({ id }) => target.has(id));
  const others = current.filter(({ id }) => !target.has(id) && (ids?.has(id) ?? group.isOwned(id)));
  const kept: SubscribedTopic[] = [];
  let memberRoom = MAX_PARTITIONS;
  let groupRoom = subscriptions.partitionsLeft;
  for (const found of [...own, ...others]) {
    const known = subscriptions.topic(found.id);
    const topic = known ?? found;
    const added = known === undefined ? topic.partitions : 0;
    if (kept.length === MAX_TOPICS || topic.partitions > memberRoom || added > groupRoom) continue;
    memberRoom -= topic.partitions;
    groupRoom -= added;
    kept.push(topic);
  }
  return kept;
}
