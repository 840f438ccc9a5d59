import amqplib, { type ChannelModel } from 'amqplib';
import { trusted } from '../../../test/support/dial.ts';
import { callTx } from '../../support/amqp-tx.ts';
import { Counter, type Protocol } from './clients.ts';

const BURST = 100;

/** AMQP 0-9-1 with a durable queue. A burst ends with its confirms, or with a commit. */
export const amqp: Protocol = {
  burst: BURST,
  errors: { denied: /ACCESS_REFUSED/, invalid: /PRECONDITION_FAILED.*does not fit/ },
  lacks: ['filter'],
  async connect(ports, queue, { isTransactional }) {
    const received = new Counter();
    const consumer = await (await open(ports.amqp)).createChannel();
    await consumer.assertQueue(queue);
    await consumer.consume(queue, (message) => {
      if (message === null) return received.fail(new Error('the consumer was cancelled'));
      received.add(1);
      if (received.value % BURST === 0) consumer.ack(message, true);
    });
    const connection = await open(ports.amqp);
    const confirming = isTransactional ? undefined : await connection.createConfirmChannel();
    const channel = confirming ?? (await connection.createChannel());
    let closeReason: unknown;
    channel.on('error', (error) => (closeReason = error));
    if (isTransactional) await callTx(channel, 'select');
    return {
      received,
      async send({ body }, copies, outcome) {
        for (let at = 0; at < copies; at++) channel.sendToQueue(queue, body);
        const done = confirming?.waitForConfirms() ?? callTx(channel, outcome === 'commit' ? 'commit' : 'rollback');
        await done.catch((error) => Promise.reject(closeReason ?? error));
      },
    };
  },
};

async function open(port: number): Promise<ChannelModel> {
  const url = `${trusted(port) ? 'amqps' : 'amqp'}://127.0.0.1:${port}?heartbeat=0`;
  const connection = await amqplib.connect(url, { noDelay: true, ...trusted(port) });
  return connection.on('error', () => {}); // the node is killed at the end
}
