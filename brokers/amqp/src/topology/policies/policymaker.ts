import { Pace } from '@robustmq/core';
import { AmqpError } from '../../errors.ts';
import type { FieldTable } from '../../model/message.ts';
import type { Catalog, KnownQueue } from '../catalog.ts';
import type { ClientContext } from '../client-context.ts';
import { textOf } from '../fields.ts';
import { compilePattern } from './pattern.ts';

/**
 * Authorizes the policy of a user with a RabbitMQ permission. As there, the user's patterns do not matter. The policy
 * must not take messages from, or dead-letter into, a queue that a rule denies or whose topic belongs to another
 * protocol. `table` is its definition, as arguments.
 * @throws ACCESS_REFUSED, PRECONDITION_FAILED
 */
export async function allowPolicymaker(client: ClientContext, pattern: string, table: FieldTable): Promise<void> {
  const matching = compilePattern(pattern);
  const exchange = textOf(table.get('x-dead-letter-exchange'));
  for (const name of [exchange, textOf(table.get('alternate-exchange'))])
    if (name !== undefined) client.allowNeeding('vhost', 'write', 'exchange', name || 'amq.default');
  const onlyTarget = exchange === '' ? textOf(table.get('x-dead-letter-routing-key')) : undefined;
  if (onlyTarget !== undefined) client.allowNeeding('vhost', 'write', 'queue', onlyTarget);
  await new Pace(client.ctx.clock).map([...client.host.queues.keys()], (name) => {
    if (matching.test(name)) client.allowNeeding('vhost', 'read', 'queue', name);
    // bindings and alternate exchanges can change later, so any queue may become a target
    if (exchange !== undefined && onlyTarget === undefined) client.allowNeeding('vhost', 'write', 'queue', name);
  });
}

/**
 * Refuses a dead letter that a policymaker's policy would move from or to a topic of another protocol. Such a queue may
 * have been declared after the policy was authorized.
 * @throws ACCESS_REFUSED
 */
export function checkConfinedRoute(catalog: Catalog, sourceId: string, targets: readonly KnownQueue[]): void {
  const source = catalog.byId(sourceId);
  const policy = source?.applied.regular.policy;
  if (source?.kind !== 'queue' || policy?.isConfined !== true) return;
  const setsRoute = ['dead-letter-exchange', 'dead-letter-routing-key'].some(
    (key) => policy.definition.has(key) && !source.arguments.has(`x-${key}`),
  );
  const foreign = setsRoute ? [source, ...targets].find(({ resource }) => resource.isForeign?.()) : undefined;
  if (foreign === undefined) return;
  throw new AmqpError(
    'ACCESS_REFUSED',
    `the topic of queue '${foreign.name}' belongs to another protocol: an administrator must set the policy '${policy.name}'`,
  );
}
