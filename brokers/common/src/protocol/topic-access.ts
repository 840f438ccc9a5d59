import {
  type BrokerContext,
  isStorageError,
  type Operation,
  type Principal,
  RobustError,
  StorageError,
  type Topic,
} from '@robustmq/core';
import { INTERNAL_TOPICS } from '@robustmq/core/internal/broker';
import { checkTopicName } from '@robustmq/core/internal/topics';
import { autoCreateTopic } from '../topics/create-topic.ts';
import { topicInTenant } from '../topics/tenancy.ts';

/**
 * The topic that a client reads or writes. Auto-creating it requires the create permission.
 * @throws NOT_AUTHORIZED, TOPIC_UNKNOWN, TOPIC_INVALID
 */
export async function topicToUse(
  ctx: BrokerContext,
  principal: Principal,
  operation: Operation,
  given: string,
): Promise<Topic> {
  const name = topicInTenant(principal, given);
  requirePermission(ctx, principal, operation, name);
  let topic = ctx.storage.topic(name);
  if (topic === undefined) {
    requirePermission(ctx, principal, 'create', name);
    topic = await autoCreateTopic(ctx, principal, name);
  }
  if (topic.internal) throw internalTopicError(name);
  return topic;
}

/**
 * Checks a subscription, and creates its topic if the client could do so by publishing.
 * @returns the topic's name in storage
 * @throws NOT_AUTHORIZED, TOPIC_INVALID
 */
export async function topicToFollow(ctx: BrokerContext, principal: Principal, given: string): Promise<string> {
  const { authorizer, storage } = ctx;
  const name = topicInTenant(principal, given);
  const resource = { type: 'topic', name } as const;
  if (storage.topic(name) !== undefined || authorizer.wouldAllow(principal, 'create', resource))
    try {
      return (await topicToUse(ctx, principal, 'read', given)).name;
    } catch (error) {
      if (!isStorageError(error, 'TOPIC_UNKNOWN', 'TOPIC_MIRRORED')) throw error;
    }
  requirePermission(ctx, principal, 'read', name);
  checkTopicName(name);
  if (INTERNAL_TOPICS.some((each) => each === name)) throw internalTopicError(name);
  return name;
}

/** @throws NOT_AUTHORIZED */
export function requirePermission(
  { authorizer }: BrokerContext,
  principal: Principal,
  operation: Operation,
  name: string,
): void {
  if (!authorizer.authorize(principal, operation, { type: 'topic', name }))
    throw new RobustError('NOT_AUTHORIZED', `${principal.name} may not ${operation} the topic ${name}`);
}

export function internalTopicError(name: string): StorageError {
  return new StorageError('TOPIC_INVALID', `${name} is an internal topic`);
}
