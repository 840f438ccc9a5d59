/**
 * Run-time checks for the routes of a policymaker's policy. They move no message from or to a topic of another
 * protocol, or a name that a rule denies to the author: either may have appeared after the policy was authorized. An
 * author with `alter` on the cluster is not confined, because that user can change users and rules.
 */
import { Access } from '@robustmq/broker-common/internal/access';
import { Bridge } from '@robustmq/broker-common/internal/mqtt';
import type { Steps } from '@robustmq/broker-common/internal/net';
import type { BrokerContext, Operation, Resource } from '@robustmq/core';
import { swapSeparators, TOPIC_EXCHANGE } from '../../bridge/names.ts';
import { AmqpError } from '../../errors.ts';
import type { KnownExchange, KnownQueue } from '../catalog.ts';
import { ALTERNATE_KEY } from './definition.ts';
import type { KnownPolicy } from './policy-set.ts';

type Known = KnownQueue | KnownExchange;

const DENIED = "is denied to a policy's author";

/** A step from `source` to the alternate exchange that a confined policy gave it. */
export interface Detour {
  readonly source: KnownExchange;
  readonly policy: KnownPolicy;
  readonly previous: Detour | undefined;
}

/** The last detour of a message that goes from `source` to its alternate exchange. */
export function detourFrom(source: KnownExchange, previous: Detour | undefined): Detour | undefined {
  const { policy } = source.applied.regular;
  const isConfined = policy?.isConfined && policy.definition.has(ALTERNATE_KEY) && !source.arguments.has(ALTERNATE_KEY);
  return isConfined ? { source, policy, previous } : previous;
}

/** The error for the first target that its detours may not reach. The message was sent to `first`. */
export function* detourRefusal(
  ctx: BrokerContext,
  targets: ReadonlyMap<Known, Detour>,
  first: KnownExchange,
  routingKey: string,
): Steps<AmqpError | undefined> {
  for (const [target, last] of targets)
    for (let detour: Detour | undefined = last; detour !== undefined; detour = detour.previous) {
      const { policy, source } = detour;
      const refusal =
        refusalOf(ctx, policy, 'read', source) ??
        refusalOf(ctx, policy, 'write', target) ??
        mqttRefusalOf(ctx, policy, 'read', first, routingKey) ??
        mqttRefusalOf(ctx, policy, 'write', target, routingKey);
      if (refusal !== undefined) return refusal;
      yield;
    }
  return undefined;
}

/** @throws ACCESS_REFUSED */
export function checkDeadLetterRoute(
  ctx: BrokerContext,
  source: Known | undefined,
  exchange: KnownExchange,
  targets: readonly KnownQueue[],
): void {
  const policy = source?.applied.regular.policy;
  if (source?.kind !== 'queue' || policy?.isConfined !== true) return;
  const setsRoute = ['dead-letter-exchange', 'dead-letter-routing-key'].some(
    (key) => policy.definition.has(key) && !source.arguments.has(`x-${key}`),
  );
  if (!setsRoute) return;
  let refusal = refusalOf(ctx, policy, 'read', source) ?? refusalOf(ctx, policy, 'write', exchange);
  for (const target of targets) refusal ??= refusalOf(ctx, policy, 'write', target);
  if (refusal !== undefined) throw refusal;
}

function refusalOf(
  ctx: BrokerContext,
  policy: KnownPolicy,
  operation: Operation,
  { kind, name, resource }: Known,
): AmqpError | undefined {
  const hasDenial = isDenied(ctx, policy, operation, resource);
  if (!hasDenial && !resource.isForeign?.()) return undefined;
  return refuse(policy, `${kind} '${name || 'amq.default'}' ${hasDenial ? DENIED : 'belongs to another protocol'}`);
}

/** At the exchange that is bridged to MQTT, the routing key is an MQTT name too. */
function mqttRefusalOf(
  ctx: BrokerContext,
  policy: KnownPolicy,
  operation: Operation,
  at: Known,
  routingKey: string,
): AmqpError | undefined {
  if (at.kind !== 'exchange' || at.name !== TOPIC_EXCHANGE) return undefined;
  const bridge = Bridge.of(ctx.storage);
  const name = swapSeparators(routingKey);
  if (bridge?.virtualHost !== at.vhost || (operation === 'write' && !bridge.mqtt.accepts(name))) return undefined;
  const resource: Resource = { type: 'mqtt-topic', name, topics: () => [bridge.mqtt.topicOf(name)] };
  return isDenied(ctx, policy, operation, resource) ? refuse(policy, `MQTT topic '${name}' ${DENIED}`) : undefined;
}

function isDenied(
  { accessControl }: BrokerContext,
  { user, userGeneration }: KnownPolicy,
  operation: Operation,
  resource: Resource,
): boolean {
  return accessControl instanceof Access && accessControl.isDenied(user, operation, resource, userGeneration);
}

function refuse(policy: KnownPolicy, why: string): AmqpError {
  return new AmqpError('ACCESS_REFUSED', `${why}: an administrator must set the policy '${policy.name}'`);
}
