import { Pace } from '@robustmq/core';
import type { FieldTable } from '../../model/message.ts';
import type { ClientContext } from '../client-context.ts';
import type { PolicyEntry } from '../entries.ts';
import { isReplyQueue } from '../reply-names.ts';
import { typeOf } from './applied.ts';
import { PolicySet } from './policy-set.ts';

/**
 * Checks that a policy's author may read each existing queue to which the policy could give a dead-letter exchange.
 * Nothing is checked once the policy is set. `table` is its definition, as arguments.
 * @throws ACCESS_REFUSED, PRECONDITION_FAILED
 */
export async function allowPolicyRoute(client: ClientContext, entry: PolicyEntry, table: FieldTable): Promise<void> {
  if (!table.has('x-dead-letter-exchange')) return;
  const alone = new PolicySet();
  alone.add(entry);
  await new Pace(client.ctx.clock).map([...client.host.queues.values()], (queue) => {
    const { name } = queue;
    if (isReplyQueue(name) || queue.arguments.has('x-dead-letter-exchange')) return;
    if (alone.match(name, typeOf(queue)).policy !== undefined) client.allow('read', 'queue', name);
  });
}
