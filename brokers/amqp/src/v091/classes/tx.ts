import { AmqpError } from '../../errors.ts';
import type { Channel } from '../channel.ts';
import { unexpectedMethod } from '../closing.ts';
import type { MethodOf } from '../codec/method.ts';
import { Transaction } from '../transaction.ts';

export async function onTx(channel: Channel, method: MethodOf<'tx'>): Promise<void> {
  if (method.name === 'tx.select') {
    if (channel.publishes.isConfirmMode)
      throw new AmqpError('PRECONDITION_FAILED', 'cannot switch from confirm to tx mode');
    channel.transaction ??= new Transaction(channel);
  } else if (method.name !== 'tx.commit' && method.name !== 'tx.rollback') throw unexpectedMethod(method);
  else if (channel.transaction === undefined)
    throw new AmqpError('PRECONDITION_FAILED', 'channel is not transactional');
  else if (method.name === 'tx.commit') await channel.transaction.commit();
  else channel.transaction.rollBack();
  channel.send({ name: `${method.name}-ok` });
}
