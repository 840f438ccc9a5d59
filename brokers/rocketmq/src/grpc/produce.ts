import { mapPaced } from '../model/map-paced.ts';
import type { CallContext } from './admission.ts';
import type { Decoded, Encodable } from './codec.ts';
import { toOutgoingMessage } from './message.ts';
import { TransactionResolution } from './messages.ts';
import { GrpcRefusal, OK } from './status.ts';

/**
 * The maximum number of messages per request. It is limited because the response has an entry per message and is
 * encoded without yielding.
 */
const MAX_MESSAGES = 4096;

/**
 * Handles SendMessage. The queue that a message names is ignored, as in Apache's proxy, because the Node.js client
 * always names the first queue.
 */
export async function sendMessage(
  { ctx, model, caller, session, connection }: CallContext,
  messages: Iterable<Decoded<'Message'>>,
): Promise<Encodable<'SendMessageResponse'>> {
  let topic = '';
  const outgoing = await mapPaced(ctx.clock, messages, (message, at) => {
    if (at === MAX_MESSAGES)
      throw new GrpcRefusal('PAYLOAD_TOO_LARGE', `a request has at most ${MAX_MESSAGES} messages`);
    const name = message.topic?.name ?? '';
    if (at > 0 && name !== topic)
      throw new GrpcRefusal('MESSAGE_CORRUPTED', 'the messages of one request must have one topic');
    topic = name;
    return toOutgoingMessage(message, connection.peer.host);
  });
  if (outgoing.length === 0) throw new GrpcRefusal('MESSAGE_CORRUPTED', 'the request has no message');
  if (outgoing.some(({ messageGroup }) => messageGroup !== outgoing[0]?.messageGroup))
    throw new GrpcRefusal('ILLEGAL_MESSAGE_GROUP', 'the messages of one request must have one message group');
  const sent = await model.send(caller, topic, outgoing);
  if (outgoing.some(({ transaction }) => transaction !== undefined)) session.addHalfMessageTopic(topic);
  return {
    status: OK,
    entries: sent.map(({ id, offset }, at) => ({
      status: OK,
      messageId: id,
      offset,
      transactionId: outgoing[at]?.transaction && id,
    })),
  };
}

export async function endTransaction(
  { model, caller }: CallContext,
  { transactionId, resolution }: Decoded<'EndTransactionRequest'>,
): Promise<Encodable<'EndTransactionResponse'>> {
  if (transactionId.trim() === '') throw new GrpcRefusal('INVALID_TRANSACTION_ID', 'the transaction id is missing');
  // any other resolution means that the producer does not know yet
  if (resolution === TransactionResolution.COMMIT) await model.endTransaction(caller, transactionId, 'commit');
  else if (resolution === TransactionResolution.ROLLBACK) await model.endTransaction(caller, transactionId, 'rollback');
  return { status: OK };
}
