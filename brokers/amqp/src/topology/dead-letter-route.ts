import type { Steps } from '@robustmq/broker-common/internal';
import type { BrokerContext } from '@robustmq/core';
import type { Message } from '../model/message.ts';
import type { QueueIdentity } from '../model/stored-queue.ts';
import type { KnownQueue } from './catalog.ts';
import { ClientContext } from './client-context.ts';
import { deadLetterRights } from './rights.ts';
import { route } from './route.ts';
import type { Topology } from './topology.ts';

/**
 * The queues that a dead letter of `source` goes to, with the current rights of the user who set up the route.
 * @throws ACCESS_REFUSED
 */
export function* routeDeadLetter(
  ctx: BrokerContext,
  topology: Topology,
  source: QueueIdentity,
  letter: Message,
): Steps<readonly KnownQueue[]> {
  const host = topology.catalog.host(source.vhost);
  const exchange = host?.exchanges.get(letter.exchange);
  if (host === undefined || exchange === undefined) return [];
  const user = deadLetterUserOf(ctx, topology, source);
  if (user === undefined) return (yield* route(topology.catalog, host, exchange, letter, () => true)).queues;
  for (const [operation, kind, name] of deadLetterRights(source))
    if (!user.may(operation, kind, name)) throw user.refusal(kind, name);
  const { queues, forbidden } = yield* route(topology.catalog, host, exchange, letter, user.mayWriteThrough(exchange));
  if (forbidden !== undefined) throw user.refusal('queue', forbidden.name);
  return queues;
}

/**
 * The user whose permissions apply to a queue's dead letters. A route from a policy belongs to the user who set the
 * policy. While that user lacks the permissions, a user who has taken the route over stands in.
 */
export function deadLetterUserOf(
  ctx: BrokerContext,
  topology: Topology,
  queue: QueueIdentity,
): ClientContext | undefined {
  const [ofPolicy, ofQueue] = [queue.policyUser, queue.deadLetterUser].map(
    (user) => user && new ClientContext(ctx, topology, queue.vhost, user, user.name),
  );
  if (ofPolicy === undefined || ofQueue === undefined) return ofPolicy ?? ofQueue;
  return maySetUpDeadLetters(ofPolicy, queue) ? ofPolicy : ofQueue;
}

export function maySetUpDeadLetters(user: ClientContext, queue: QueueIdentity): boolean {
  return deadLetterRights(queue).every((right) => user.may(...right));
}
