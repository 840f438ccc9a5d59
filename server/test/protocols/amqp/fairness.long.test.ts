import { expect, test } from 'vitest';
import { withNode } from '../../support/node-fixture.ts';
import { channelOn, POLL_OPTIONS, send } from './clients.ts';

const sets = ['brokers.amqp.port=0'];

test('queues take turns under the prefetch limit of a channel', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    const queues = ['a', 'b', 'c'];
    for (const queue of queues) {
      await channel.assertQueue(queue, { exclusive: true });
      for (let i = 0; i < 10; i++) await send(channel, '', queue, queue);
    }
    await channel.prefetch(1, true);
    const got = [];
    for (const queue of queues) await channel.consume(queue, (message) => got.push(message));
    for (let i = 0; i < 8; i++) {
      await expect.poll(() => got.length, { ...POLL_OPTIONS, interval: 2 }).toBe(i + 1);
      channel.ack(got[i]);
    }
    await expect.poll(() => got.map(({ content }) => content).join(''), POLL_OPTIONS).toBe('abcabcabc');
  }));

test('prefetch without global is per consumer, also for py-amqp', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node, { clientProperties: { product: 'py-amqp' } });
    await channel.prefetch(1);
    const got = [];
    for (const queue of ['a', 'b']) {
      await channel.assertQueue(queue, { exclusive: true });
      await channel.consume(queue, ({ content }) => got.push(`${content}`));
      for (const n of [1, 2]) await send(channel, '', queue, queue + n);
    }
    await expect.poll(() => got, POLL_OPTIONS).toEqual(['a1', 'b1']);
  }));
