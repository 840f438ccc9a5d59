import assert from 'node:assert/strict';
import amqplib, { type ConfirmChannel } from 'amqplib';
import type { Ports } from '../../../test/support/server-process.ts';
import { CONCURRENCY, each, fetchAdminPages, type Job } from './job.ts';

const BINDINGS = 5;
const EXCHANGE = 'amq.topic';
const BODY = Buffer.alloc(200);

export const amqp: Job = {
  what: `durable AMQP queues with ${BINDINGS} bindings and a consumer each`,
  typicalCount: 500,
  node: { amqp: true },
  steps(count, ports) {
    const write = () =>
      runOnChannels(ports(), count, async (channel, at) => {
        channel.publish(EXCHANGE, `tenant.${at}.${at % BINDINGS}.created`, BODY, { persistent: true });
        await channel.waitForConfirms();
      });
    // the consumers stay open until each has received its message
    const read = () =>
      runOnChannels(ports(), count, (channel, at) => {
        return new Promise((resolve, reject) => {
          channel.consume(`queue-${at}`, (message) => resolve(message && channel.ack(message))).catch(reject);
        });
      });
    return {
      make: () =>
        runOnChannels(ports(), count, async (channel, at) => {
          await channel.assertQueue(`queue-${at}`, { durable: true });
          for (let key = 0; key < BINDINGS; key++)
            await channel.bindQueue(`queue-${at}`, EXCHANGE, `tenant.${at}.${key}.*`);
        }),
      write,
      read,
      list: () => fetchAdminPages(ports(), '/api/overview', '/api/queues', '/api/bindings', '/api/v1/queues'),
      restart: () => write().then(read),
      delete: () => runOnChannels(ports(), count, (channel, at) => channel.deleteQueue(`queue-${at}`)),
    };
  },
};

async function runOnChannels(
  ports: Ports,
  count: number,
  work: (channel: ConfirmChannel, at: number) => Promise<unknown>,
): Promise<void> {
  const open = () => amqplib.connect(`amqp://127.0.0.1:${ports.amqp}?heartbeat=0`, { noDelay: true });
  const connections = await Promise.all(Array.from({ length: CONCURRENCY }, open));
  const channels = await Promise.all(connections.map((connection) => connection.createConfirmChannel()));
  // errors surface as rejections of pending calls
  for (const one of [...channels, ...connections]) one.on('error', () => {});
  await each(count, (at, lane) => work(channels[lane] ?? assert.fail('no channel'), at));
  for (const one of [...channels, ...connections]) await one.close();
}
