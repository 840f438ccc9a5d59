import { Pace } from '@robustmq/core/internal/runtime';
import type { FieldTable } from '../../model/message.ts';
import type { KnownQueue } from '../catalog.ts';
import type { ClientContext } from '../client-context.ts';
import type { PolicyEntry } from '../entries.ts';
import { textOf } from '../fields.ts';
import { isReplyQueue } from '../reply-names.ts';
import { typeOf } from './applied.ts';
import { ALTERNATE_KEY } from './definition.ts';
import { compilePattern } from './pattern.ts';
import { PolicySet } from './policy-set.ts';

/**
 * Authorizes a policy for its targets and for the existing queues. `table` is its definition, as arguments.
 *
 * With a RabbitMQ permission, the user's patterns do not matter, as there. The policy must not take messages from, or
 * dead-letter into, a queue that a rule denies or whose topic belongs to another protocol. Any other user must be
 * allowed to read each queue to which the policy could give a dead-letter exchange.
 * @throws ACCESS_REFUSED, PRECONDITION_FAILED
 */
export async function allowPolicy(client: ClientContext, entry: PolicyEntry, table: FieldTable): Promise<void> {
  const allow = client.allowNeeding.bind(client, 'vhost');
  const exchange = textOf(table.get('x-dead-letter-exchange'));
  const alternate = textOf(table.get(ALTERNATE_KEY));
  const onlyTarget = exchange === '' ? textOf(table.get('x-dead-letter-routing-key')) : undefined;
  if (alternate !== undefined) allow('write', 'exchange', alternate || 'amq.default');
  if (exchange !== undefined && (client.hasPermission || !onlyTarget))
    allow('write', 'exchange', exchange || 'amq.default');
  if (onlyTarget) allow('write', 'queue', onlyTarget);
  const matching = compilePattern(entry.pattern);
  if (alternate !== undefined && entry.isConfined)
    await new Pace(client.ctx.clock).map([...client.host.exchanges.keys()], (name) => {
      if (name !== '' && matching.test(name)) allow('read', 'exchange', name);
    });
  const alone = new PolicySet();
  if (exchange !== undefined && !entry.isOperator) alone.add(entry);
  const getsRoute = (queue: KnownQueue): boolean =>
    !isReplyQueue(queue.name) &&
    !queue.arguments.has('x-dead-letter-exchange') &&
    alone.match(queue.name, typeOf(queue)).policy !== undefined;
  await new Pace(client.ctx.clock).map([...client.host.queues], ([name, queue]) => {
    if (client.hasPermission ? matching.test(name) : getsRoute(queue)) allow('read', 'queue', name);
    // bindings and alternate exchanges can change later, so any queue may become a target
    if (client.hasPermission && exchange !== undefined && onlyTarget === undefined) allow('write', 'queue', name);
  });
}
