import type { Steps } from '@robustmq/broker-common/internal/net';
import type { BrokerContext, Resource } from '@robustmq/core';
import type { AmqpError } from '../errors.ts';
import { STEPS_PER_YIELD } from '../limits.ts';
import { type FieldTable, type Message, NO_FIELDS } from '../model/message.ts';
import { isSubscriptionQueue } from '../model/subscription-name.ts';
import type { Catalog, KnownExchange, KnownHost, KnownQueue } from './catalog.ts';
import { CONSISTENT_HASH } from './entries.ts';
import { textOf } from './fields.ts';
import { type Detour, detourFrom, detourRefusal } from './policies/confined-routes.ts';
import { isReplyQueue } from './reply-names.ts';
import { RouteDelay } from './route-delay.ts';
import { hashKeyOf } from './routers/consistent-hash.ts';

/** Headers that carry additional routing keys. */
export const KEY_HEADERS = ['CC', 'BCC'] as const;

export interface Destinations {
  /** Without duplicates. Empty if the message is refused. */
  readonly queues: readonly KnownQueue[];
  /** The first destination queue that the sender may not write to. */
  readonly forbidden?: KnownQueue;
  /** Set if a policy's alternate exchange may not take the message. `queues` then omits those behind such exchanges. */
  readonly refusal?: AmqpError;
  /** The exchanges that the message passed through; may be omitted for the default exchange. */
  readonly passed?: ReadonlySet<KnownExchange>;
  readonly delay?: RouteDelay | undefined;
}

type MayWrite = (resource: Resource) => boolean;

/**
 * Finds the queues that a message reaches from the exchange `first`. Each exchange is visited once, so bindings and
 * alternate exchanges may form cycles. If the sender may not write to one of the queues, the whole message is refused,
 * unless `skipped` is given to collect such queues.
 */
export function* route(
  ctx: BrokerContext,
  catalog: Catalog,
  host: KnownHost,
  first: KnownExchange,
  message: Message,
  mayWrite: MayWrite,
  skipped?: Set<KnownQueue>,
): Steps<Destinations> {
  const { headers = NO_FIELDS } = message.properties;
  const keys = keysOf(message, headers);
  if (first.name === '' && keys.length === 1) {
    const queue = host.queues.get(message.routingKey);
    if (queue === undefined) return { queues: [] };
    if (mayEnqueue(queue, first, mayWrite)) return { queues: [queue] };
    skipped?.add(queue);
    return skipped === undefined ? { queues: [], forbidden: queue } : { queues: [] };
  }
  const queues = new Set<KnownQueue>();
  // a Set iterator also visits elements added during iteration
  const exchanges = new Set<KnownExchange>().add(first);
  let detours: Map<KnownQueue | KnownExchange, Detour> | undefined;
  let steps = 0;
  const delay = RouteDelay.of(message);
  for (const exchange of delay?.order(exchanges, queues) ?? exchanges) {
    if (exchange !== first) yield;
    const found = new Set<string>();
    const routingKeys = exchange.routing === CONSISTENT_HASH ? [hashKeyOf(exchange.arguments, message)] : keys;
    if (exchange.name !== '') yield* catalog.routerOf(exchange.id)?.match(routingKeys, headers, found) ?? [];
    else for (const key of keys) found.add(host.queues.get(key)?.id ?? '');
    const detour = detours?.get(exchange);
    let isRouted = false;
    for (const id of found) {
      if (++steps % STEPS_PER_YIELD === 0) yield;
      const destination = catalog.byId(id);
      if (destination === undefined) continue;
      isRouted = true;
      if (detour === undefined) detours?.delete(destination);
      else if (!(destination.kind === 'queue' ? queues.has(destination) : exchanges.has(destination)))
        detours?.set(destination, detour);
      if (destination.kind === 'exchange') exchanges.add(destination);
      else if (queues.has(destination) || mayEnqueue(destination, exchange, mayWrite)) queues.add(destination);
      else if (skipped === undefined) return { queues: [], forbidden: destination };
      else skipped.add(destination);
    }
    const alternate = isRouted || exchange.alternate === undefined ? undefined : host.exchanges.get(exchange.alternate);
    if (alternate === undefined || exchanges.has(alternate)) continue;
    exchanges.add(alternate);
    const next = detourFrom(exchange, detour);
    if (next !== undefined) detours = (detours ?? new Map()).set(alternate, next);
  }
  const refusal = detours && (yield* detourRefusal(ctx, detours, first, message.routingKey));
  if (refusal !== undefined) return { queues: [...queues].filter((queue) => !detours?.has(queue)), refusal, delay };
  return { queues: [...queues], passed: exchanges, delay };
}

/**
 * Whether the sender may put a message in the queue. Only the connection that owns an exclusive queue can bind it, so
 * such a queue accepts messages from any user who may write to the bound exchange. So does a durable subscription.
 */
function mayEnqueue(queue: KnownQueue, from: KnownExchange, mayWrite: MayWrite): boolean {
  const isImplicitlyAllowed =
    from.name === ''
      ? isReplyQueue(queue.name)
      : (queue.identity.exclusive || isSubscriptionQueue(queue.name)) && mayWrite(from.resource);
  return isImplicitlyAllowed || mayWrite(queue.resource);
}

export function keysOf({ routingKey, bccKeys }: Message, headers: FieldTable): string[] {
  if (bccKeys === undefined && !headers.has('CC') && !headers.has('BCC')) return [routingKey];
  const keys = new Set([routingKey, ...(bccKeys ?? [])]);
  for (const name of KEY_HEADERS) {
    const header = headers.get(name);
    if (header?.type === 'A') for (const field of header.value) keys.add(textOf(field) ?? routingKey);
  }
  return [...keys];
}
