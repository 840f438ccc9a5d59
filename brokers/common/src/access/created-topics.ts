import type { Authorizer, Principal, Topic } from '@robustmq/core';

/** Topics that were already reported. Clients that race to create a topic all get the same `Topic` object. */
const reported: WeakSet<Topic> = new WeakSet();

/** Writes one audit line for a topic that was created because a client used it. */
export function reportAutoCreated(authorizer: Authorizer, principal: Principal, topic: Topic): Topic {
  if (reported.has(topic)) return topic;
  reported.add(topic);
  authorizer.changed?.(principal, 'create', { type: 'topic', name: topic.name }, 'created on first use');
  return topic;
}
