/** Permission checks that are not tied to a single client operation. */

import {
  Access,
  type AmqpAuthor,
  type AmqpResource,
  type AmqpTarget,
  storedPrincipal,
} from '@robustmq/broker-common/internal/access';
import { DERIVED_PREFIX } from '@robustmq/broker-common/internal/topics';
import type { BrokerContext, Operation, Principal, Resource } from '@robustmq/core';
import type { QueueDeclaration } from '../model/port.ts';
import type { QueueStore } from '../model/stored-queue.ts';
import { DEFAULT_HOST } from './catalog.ts';
import { textOf } from './fields.ts';
import type { Kind } from './refusals.ts';

/** `routed-queue`: a queue that messages reach through the default exchange. */
export type Subject = Kind | 'routed-queue';

/** A placeholder for any name that no rule mentions. */
const ANY_NAME = '_any_';
/**
 * The operations that count as a permission in a virtual host. `describe` is left out because other permissions imply
 * it even where they are denied; it counts only if a rule names it.
 */
const OPERATIONS: readonly Operation[] = ['read', 'write', 'create', 'delete'];

/** Whether the user may do anything to some queue or exchange of the virtual host, existing or not. */
export function hasRightsIn(
  ctx: Pick<BrokerContext, 'authorizer' | 'accessControl'>,
  store: Pick<QueueStore, 'topicOf'>,
  principal: Principal,
  vhost: string,
): boolean {
  const mayUse = (name: string, operations = OPERATIONS): boolean =>
    operations.some((operation) => ctx.authorizer.wouldAllow(principal, operation, { type: 'topic', name }));
  const any = store.topicOf(vhost, ANY_NAME);
  if (mayUse(any)) return true;
  if (Access.of(ctx.accessControl)?.store.amqp.get(principal.name)?.in(vhost) !== undefined) {
    const host: AmqpResource = {
      type: 'topic',
      name: any,
      amqp: { vhost, name: ANY_NAME, topic: any, needs: 'vhost' },
    };
    if (ctx.authorizer.wouldAllow(principal, 'describe', host)) return true;
  }
  const prefix = store.topicOf(vhost, DERIVED_PREFIX).slice(0, -DERIVED_PREFIX.length);
  for (const { effect, user, operation, resource, name } of ctx.accessControl.rules()) {
    if (effect !== 'allow' || resource !== 'topic' || (user !== '*' && user !== principal.name)) continue;
    const start = name.endsWith('*') ? name.slice(0, name.indexOf('*')) : undefined;
    const topic = start === undefined ? name : (prefix.startsWith(start) ? prefix : start) + ANY_NAME;
    const isInside = topic.startsWith(prefix) || (vhost === DEFAULT_HOST && !topic.startsWith(DERIVED_PREFIX));
    if (isInside && mayUse(topic, operation === 'describe' ? [operation] : OPERATIONS)) return true;
  }
  return false;
}

/**
 * The permissions that a user needs to set up and keep the dead-letter route of a queue. Empty if the queue has none.
 */
export function deadLetterRights({
  name,
  arguments: table,
}: Pick<QueueDeclaration, 'name' | 'arguments'>): (readonly [Operation, Subject, name: string])[] {
  const exchange = textOf(table.get('x-dead-letter-exchange'));
  if (exchange === undefined) return [];
  const queue = exchange === '' ? textOf(table.get('x-dead-letter-routing-key')) : undefined;
  return [
    ['read', 'queue', name],
    queue ? ['write', 'routed-queue', queue] : ['write', 'exchange', exchange || 'amq.default'],
  ];
}

/** The principal to store with an authorized dead-letter route or delayed message, which then outlives it. */
export function authorOf(
  { accessControl }: BrokerContext,
  use: 'route' | 'message',
  principal: Principal,
  exchange: AmqpTarget,
): AmqpAuthor {
  const grant = Access.of(accessControl)?.grants.issue(use, principal, exchange);
  return { ...storedPrincipal(principal), ...(grant && { grant }) };
}

/** The resource of a queue, for a message that was published to `exchange`. */
export function through<Queue extends Resource>(exchange: AmqpResource, queue: Queue): Queue {
  return { ...queue, amqp: exchange.amqp };
}
