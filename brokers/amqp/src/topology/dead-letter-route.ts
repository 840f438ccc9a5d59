import { Access, type AmqpAuthor } from '@robustmq/broker-common/internal/access';
import type { Steps } from '@robustmq/broker-common/internal/net';
import { ANONYMOUS } from '@robustmq/broker-common/internal/topics';
import type { BrokerContext } from '@robustmq/core';
import type { FieldTable, Message } from '../model/message.ts';
import type { DeadLetterTarget, QueueIdentity } from '../model/stored-queue.ts';
import { ClientContext } from './client-context.ts';
import { textOf } from './fields.ts';
import { checkDeadLetterRoute } from './policies/confined-routes.ts';
import { authorOf, deadLetterRights } from './rights.ts';
import { route } from './route.ts';
import type { Topology } from './topology.ts';

/**
 * The queues that a dead letter of `source` goes to, with the rights of the user who declared the route.
 * @throws ACCESS_REFUSED
 */
export function* routeDeadLetter(
  ctx: BrokerContext,
  topology: Topology,
  source: QueueIdentity,
  letter: Message,
): Steps<readonly DeadLetterTarget[]> {
  const host = topology.catalog.host(source.vhost);
  const exchange = host?.exchanges.get(letter.exchange);
  if (host === undefined || exchange === undefined) return [];
  const user = deadLetterUserOf(ctx, topology, source);
  for (const [operation, kind, name] of deadLetterRights(source))
    if (user?.may(operation, kind, name) === false) throw user.refusal(kind, name);
  const mayWrite = user?.mayWriteThrough(exchange) ?? (() => true);
  const { queues, forbidden, refusal, delay } = yield* route(ctx, topology.catalog, host, exchange, letter, mayWrite);
  if (user !== undefined && forbidden !== undefined) throw user.refusal('queue', forbidden.name);
  if (refusal !== undefined) throw refusal;
  checkDeadLetterRoute(ctx, topology.catalog.byId(source.id), exchange, queues);
  if (delay === undefined) return queues;
  return queues.map((queue) =>
    delay.msTo(queue) > 0 ? topology.delays.deadLetterTarget(queue, delay.msTo(queue)) : queue,
  );
}

/** The user whose permissions apply to a queue's dead letters. A policy's route belongs to the virtual host instead. */
export function deadLetterUserOf(
  ctx: BrokerContext,
  topology: Topology,
  { vhost, hasPolicyRoute, deadLetterUser: user }: QueueIdentity,
): ClientContext | undefined {
  if (hasPolicyRoute || user === undefined) return undefined;
  return new ClientContext(ctx, topology, vhost, user, user.name);
}

/** The client as the author of the dead-letter route in a queue's arguments. */
export function routeAuthorOf({ ctx, topology, vhost, principal }: ClientContext, table: FieldTable): AmqpAuthor {
  const exchange = textOf(table.get('x-dead-letter-exchange')) || 'amq.default';
  return authorOf(ctx, 'route', principal, topology.catalog.resourceOf(vhost, 'exchange', exchange).amqp);
}

/**
 * Whether the route stays with its author when `successor` redeclares the queue. That of a deleted author is taken
 * over, unless the successor's rules could stop dead letters that now pass.
 */
export function keepsDeadLetters(author: ClientContext, successor: AmqpAuthor, queue: QueueIdentity): boolean {
  const isLimited = ({ grant }: AmqpAuthor): boolean => grant?.topics !== undefined && grant.byPermission !== true;
  if (!maySetUpDeadLetters(author, queue)) return false;
  const isGone = Access.of(author.ctx.accessControl)?.grants.isAuthorGone(author.principal) === true;
  return !isGone || (isLimited(successor) && !isLimited(author.principal));
}

/** Whether a deny rule or a revocation applies to the author of the queue's route. */
export function hasRestrictedAuthor({ ctx }: ClientContext, queue: QueueIdentity): boolean {
  const author = isOwnerless(queue) ? undefined : queue.deadLetterUser;
  return author !== undefined && Access.of(ctx.accessControl)?.grants.isRestricted(author) === true;
}

export function maySetUpDeadLetters(user: ClientContext, queue: QueueIdentity): boolean {
  return deadLetterRights(queue).every((right) => user.may(...right));
}

/** Whether the queue has a dead-letter route whose author is anonymous or unknown. */
export function isOwnerless(queue: QueueIdentity): boolean {
  const { name, role } = queue.deadLetterUser ?? ANONYMOUS;
  return name === ANONYMOUS.name && role === undefined && !queue.hasPolicyRoute && deadLetterRights(queue).length > 0;
}

/** Topic names, because `status` hides those that its user may not describe. */
export function ownerlessRoutes({ catalog }: Topology): string[] {
  return catalog
    .hosts()
    .flatMap(({ queues }) => [...queues.values()].filter(({ identity }) => isOwnerless(identity)))
    .map(({ identity: { vhost, name } }) => catalog.resourceOf(vhost, 'queue', name).name);
}
