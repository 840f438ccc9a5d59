import amqp, { type ChannelModel, type ConfirmChannel } from 'amqplib';
import { inTime } from '../../test/support/wait.ts';
import type { Sequence } from './sequence.ts';

const QUEUE = 'amqp';
const MESSAGES_PER_CONNECTION = 500;

/** Publishes with confirms and consumes with acknowledgements, on a connection that moves from node to node. */
export async function runAmqpLoad(
  nextPort: () => number,
  sequence: Sequence,
  perSecond: number,
  signal: AbortSignal,
  messagesPerConnection: number = MESSAGES_PER_CONNECTION,
): Promise<void> {
  let connection: ChannelModel | undefined;
  let channel: ConfirmChannel | undefined;
  let sent = 0;
  const reconnect = async (): Promise<ConfirmChannel> => {
    await connection?.close().catch(() => {});
    // after an error, the next send fails and is counted
    connection = (await amqp.connect(`amqp://127.0.0.1:${nextPort()}`)).on('error', () => {});
    const opened = (await connection.createConfirmChannel()).on('error', () => {});
    await opened.assertQueue(QUEUE, { durable: true });
    channel = opened;
    await opened.consume(QUEUE, (message) => {
      if (channel !== opened) return;
      if (message === null) channel = undefined;
      else {
        sequence.received(message.content.toString());
        opened.ack(message);
      }
    });
    return opened;
  };
  const send = async (bodies: string[]): Promise<void> => {
    if ((sent % messagesPerConnection) + bodies.length >= messagesPerConnection) channel = undefined;
    sent += bodies.length;
    const current = channel ?? (await reconnect());
    for (const body of bodies) current.sendToQueue(QUEUE, Buffer.from(body), { persistent: true });
    await current.waitForConfirms();
  };
  await sequence.run(perSecond, signal, (bodies) =>
    inTime('a confirm', send(bodies)).catch((error) => {
      channel = undefined;
      throw error;
    }),
  );
  channel = undefined;
  await connection?.close().catch(() => {});
}
