import type { UserPermissions } from '@robustmq/broker-common/internal/access';
import type { Steps } from '@robustmq/broker-common/internal/net';
import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import type { BrokerContext, Resource } from '@robustmq/core';
import { DEFAULT_HOST } from './catalog.ts';

/** Whether a permission in `/` lets one of the users read or write the queue, while no role or rule does. */
export function* hasAmqpOnlyUser(ctx: BrokerContext, users: readonly UserPermissions[], name: string): Steps<boolean> {
  const topic: Resource = { type: 'topic', name };
  for (const user of users) {
    const permission = user.in(DEFAULT_HOST);
    if (permission === undefined) continue;
    const principal = { ...ANONYMOUS, name: user.row.user };
    if (user.matches(permission.read, name) && !ctx.authorizer.wouldAllow(principal, 'read', topic)) return true;
    const writes = user.matches(permission.write, 'amq.default') || user.matches(permission.write, name);
    if (writes && !ctx.authorizer.wouldAllow(principal, 'write', topic)) return true;
    yield;
  }
  return false;
}
