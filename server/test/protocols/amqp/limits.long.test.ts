import { expect, test, vi } from 'vitest';
import { LogWriter } from '../../../../brokers/amqp/src/queue/log-writer.ts';
import { withNode } from '../../support/node-fixture.ts';
import { channelOn, drainQueue, http, POLL_OPTIONS, send } from './clients.ts';

const sets = ['brokers.amqp.port=0'];
const times = (count, make) => Array.from({ length: count }, (_, at) => make(at));
const IN_MEMORY = { durable: false, autoDelete: true };

test.each([
  ['headers', 1000, (count) => Object.fromEntries(times(count, (at) => [`h${at}`, at])), '406'],
  ['CC keys', 1000, (count) => ({ CC: times(count, String) }), '406'],
  ['BCC keys', 1000, (count) => ({ BCC: times(count, String) }), '406'],
  ['values', 10_000, (count) => ({ list: times(count - 1, () => null) }), '501'],
])("a message's %s are limited to %i, over AMQP and HTTP", (_, limit, headersOf, code) =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    await channel.assertQueue('q');
    const post = async (count) => {
      const body = { routing_key: 'q', payload: 'http', properties: { headers: headersOf(count) } };
      return (await http(node, 'POST exchanges/%2F/amq.default/publish', body)).status;
    };
    await send(channel, '', 'q', 'amqp', { headers: headersOf(limit) });
    expect([await post(limit), await post(limit + 1)]).toEqual([200, 400]);
    channel.sendToQueue('q', Buffer.from('too many'), { headers: headersOf(limit + 1) });
    expect(await Promise.race([channel.failed, channel.closed])).toContain(code);
    expect(await drainQueue(await channelOn(node), 'q')).toEqual(['amqp', 'http']);
  }),
);

test('a large fanout that has to pause keeps the order in each queue, and the next command sees all its messages', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    const queues = times(200, (at) => `q${at}`);
    for (const [at, queue] of queues.entries()) {
      await channel.assertQueue(queue, at < 195 ? IN_MEMORY : {});
      await channel.bindQueue(queue, 'amq.fanout', '');
    }
    // the large bodies fill the window of in-flight copies
    const bodies = times(20, (at) => String(at).padEnd(at % 10 === 0 ? 200_000 : 1));
    for (const [at, body] of bodies.entries()) {
      channel.publish('amq.fanout', '', Buffer.from(body));
      channel.sendToQueue('q199', Buffer.from(`after ${at}`));
    }
    expect(await channel.checkQueue('q194')).toMatchObject({ messageCount: 20 });
    await channel.waitForConfirms();
    expect(await channel.purgeQueue('q197')).toEqual({ messageCount: 20 });
    for (const queue of ['q0', 'q198']) expect(await drainQueue(channel, queue)).toEqual(bodies);
    expect(await drainQueue(channel, 'q199')).toEqual(bodies.flatMap((body, at) => [body, `after ${at}`]));
    const got = [];
    await channel.consume('q196', ({ content }) => got.push(`${content}`));
    await expect.poll(() => got.length).toBe(20);
    expect(got).toEqual(bodies);
  }));

test('a fanout to many topics keeps its place among other messages and commands', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    for (const queue of [...times(64, (at) => `q${at}`), 'memory']) {
      await channel.assertQueue(queue, queue === 'memory' ? IN_MEMORY : {});
      await channel.bindQueue(queue, 'amq.fanout', '');
    }
    // the copies of one batch do not fit in the window of in-flight copies
    const bodies = times(80, (at) => String(at).padEnd(5000));
    for (const [at, body] of bodies.entries()) {
      if (at === 70) channel.sendToQueue('q63', Buffer.from('between'));
      channel.publish('amq.fanout', '', Buffer.from(body));
    }
    expect(await channel.checkQueue('memory')).toMatchObject({ messageCount: 80 });
    await channel.waitForConfirms();
    expect(await drainQueue(channel, 'q0')).toEqual(bodies);
    expect(await drainQueue(channel, 'q63')).toEqual(bodies.toSpliced(70, 0, 'between'));
  }));

test('a fanout starts to write to only a few new topics in each tick of the event loop', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    for (const queue of times(64, (at) => `q${at}`)) {
      await channel.assertQueue(queue);
      await channel.bindQueue(queue, 'amq.fanout', '');
    }
    const enqueue = vi.spyOn(LogWriter.prototype, 'enqueue');
    try {
      const confirmed = send(channel, 'amq.fanout', '', 'one');
      let most = 0;
      for (let seen = 0; seen < 64; seen = enqueue.mock.calls.length) {
        await new Promise(setImmediate);
        most = Math.max(most, enqueue.mock.calls.length - seen);
      }
      await confirmed;
      expect(most).toBeLessThanOrEqual(8);
    } finally {
      enqueue.mockRestore();
    }
  }));

test('a queue accepts a message of just under 16 MiB by default, including as a dead letter', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    await channel.assertQueue('dead');
    await channel.assertQueue('q', { deadLetterExchange: '', deadLetterRoutingKey: 'dead' });
    const body = 'x'.repeat(16 * 2 ** 20 - 4096);
    await send(channel, '', 'q', body);
    channel.reject(await channel.get('q'), false);
    await expect.poll(async () => (await drainQueue(channel, 'dead'))[0]?.length, POLL_OPTIONS).toBe(body.length);
    channel.sendToQueue('q', Buffer.alloc(16 * 2 ** 20));
    expect(await channel.failed).toContain('406');
  }));
