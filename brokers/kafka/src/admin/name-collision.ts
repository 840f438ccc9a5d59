import { topicInTenant } from '@robustmq/broker-common/internal/topics';
import type { Topic } from '@robustmq/core';
import { flatName } from '@robustmq/core/internal/topics';
import type { RequestContext } from '../api/api.ts';

/**
 * Returns the existing topic that a new name collides with. Kafka rejects names that differ only in `.` versus `_`,
 * because its metrics cannot tell them apart. Existing topics are not affected.
 */
export function collidingTopic(name: string, { services, principal }: RequestContext): Topic | undefined {
  const own = topicInTenant(principal, name);
  const { storage } = services;
  for (const topic of storage.topicsAlike(own))
    if (topic.name !== own && flatName(topic.name) === flatName(own)) return topic;
  return undefined;
}
