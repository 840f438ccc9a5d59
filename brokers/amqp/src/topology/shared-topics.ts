/** Finds the queues through which a RabbitMQ permission reaches what other protocols send to the same name. */
import { ANONYMOUS } from '@robustmq/broker-common';
import { AmqpPermissions, type Steps, TimeBudget, type UserPermissions } from '@robustmq/broker-common/internal';
import type { BrokerContext, Resource } from '@robustmq/core';
import { wouldAllow } from '@robustmq/core/internal';
import { isSubscriptionQueue } from '../model/subscription-name.ts';
import { type Catalog, DEFAULT_HOST } from './catalog.ts';

/** The first `limit` queues that are stored in the topic of their name, and have a user without rights to it. */
export async function exposedTopics(ctx: BrokerContext, catalog: Catalog, limit: number): Promise<string[]> {
  const permissions = AmqpPermissions.of(ctx.accessControl);
  const users = permissions?.rows().flatMap(({ user }) => permissions.get(user) ?? []) ?? [];
  const budget = new TimeBudget(ctx.clock);
  const found: string[] = [];
  if (users.length === 0) return found;
  for (const { name, topicName, identity, resource } of [...(catalog.host(DEFAULT_HOST)?.queues.values() ?? [])]) {
    if (identity.node !== undefined || topicName !== name || isSubscriptionQueue(name) || resource.isForeign?.())
      continue;
    if ((await budget.run(hasAmqpOnlyUser(ctx, users, name))) && found.push(name) === limit) break;
  }
  return found;
}

/** Whether a permission in `/` lets one of the users read or write the queue, while no role or rule does. */
export function* hasAmqpOnlyUser(ctx: BrokerContext, users: readonly UserPermissions[], name: string): Steps<boolean> {
  const topic: Resource = { type: 'topic', name };
  for (const user of users) {
    const permission = user.in(DEFAULT_HOST);
    if (permission === undefined) continue;
    const principal = { ...ANONYMOUS, name: user.row.user };
    if (user.matches(permission.read, name) && !wouldAllow(ctx.authorizer, principal, 'read', topic)) return true;
    const writes = user.matches(permission.write, 'amq.default') || user.matches(permission.write, name);
    if (writes && !wouldAllow(ctx.authorizer, principal, 'write', topic)) return true;
    yield;
  }
  return false;
}
