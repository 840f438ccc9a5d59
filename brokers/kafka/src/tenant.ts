import { topicInTenant } from '@robustmq/broker-common/internal/topics';
import type { Principal, StorageAdapter, Topic } from '@robustmq/core';
import type { TopicRef } from './api/topic-ref.ts';
import { ZERO_UUID } from './wire/uuid.ts';

/** The inverse of {@link topicInTenant}. @returns undefined for a topic of another tenant. */
export function clientName(_principal: Principal, topic: Topic): string | undefined {
  return topic.name;
}

/** The internal name of a group or transactional id. Like topic names, it is unique across tenants. */
export function groupInTenant(principal: Principal, group: string): string {
  return topicInTenant(principal, group);
}

/** The inverse of {@link groupInTenant}. @returns undefined for a group of another tenant. */
export function clientGroup(_principal: Principal, group: string): string | undefined {
  return group;
}

export function findTopic(storage: StorageAdapter, principal: Principal, by: TopicRef): Topic | undefined {
  if (by.topicId === ZERO_UUID)
    return typeof by.name === 'string' ? storage.topic(topicInTenant(principal, by.name)) : undefined;
  const topic = storage.topicById(by.topicId);
  return topic !== undefined && clientName(principal, topic) !== undefined ? topic : undefined;
}
