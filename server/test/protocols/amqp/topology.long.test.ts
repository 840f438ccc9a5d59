import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { command, configIn } from '../../support/node-fixture.ts';
import { channelOn, drainQueue, POLL_OPTIONS, send } from './clients.ts';

/** Three nodes that share a Meta. Each step of a test uses a different node than the previous step, without waiting. */
const meta = new MemoryMeta();
const folder = await mkdtemp(join(tmpdir(), 'robust-amqp-'));
const nodes = [];
const IN_MEMORY = { durable: false, autoDelete: true };

async function start(id) {
  const config = await configIn(folder, [`node.id=${id}`, `data=./${id}`, 'brokers.amqp.port=0']);
  nodes[id - 1] = await startNode(config, { logger: silentLogger, wrapMeta: () => meta });
}

beforeAll(async () => {
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  for (const id of [1, 2, 3]) await start(id);
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await rm(folder, { recursive: true, force: true });
});

const channels = () => Promise.all(nodes.map((node) => channelOn(node)));

test('a cycle of exchanges, an alternate exchange and CC reach each queue once; BCC is not shown', async () => {
  const [a, b, c] = await channels();
  await a.assertExchange('one', 'topic');
  await b.assertExchange('two', 'direct', { alternateExchange: 'rest' });
  await c.assertExchange('rest', 'fanout', { alternateExchange: 'one' });
  await a.bindExchange('two', 'one', '#');
  await b.bindExchange('one', 'two', 'k');
  await c.assertQueue('stored');
  await a.bindQueue('stored', 'two', 'k');
  await b.bindQueue('stored', 'one', 'k');
  const { queue } = await c.assertQueue('', { exclusive: true });
  await c.bindQueue(queue, 'rest', '');
  await send(a, 'one', 'k', 'bound');
  await send(b, 'one', 'other', 'not bound');
  await send(a, '', 'nobody', 'copied', { CC: ['stored'], BCC: [queue, 'stored'] });
  expect(await drainQueue(b, 'stored')).toEqual(['bound', 'copied']);
  expect(`${(await c.get(queue)).content}`).toBe('not bound');
  expect((await c.get(queue)).properties.headers).toEqual({ CC: ['stored'] });
  const returned = [];
  a.on('return', ({ properties }) => returned.push(properties.headers));
  await send(a, '', 'nobody', 'returned', { mandatory: true, CC: ['absent'], BCC: ['hidden'] });
  expect(returned).toEqual([{ CC: ['absent'] }]);
});

test("a redeclared queue has neither the deleted queue's messages nor its bindings", async () => {
  const [a, b, c] = await channels();
  await a.assertQueue('again');
  await b.bindQueue('again', 'amq.direct', 'again');
  await send(c, 'amq.direct', 'again', 'old');
  expect(await a.deleteQueue('again')).toEqual({ messageCount: 1 });
  await b.assertQueue('again');
  await send(c, 'amq.direct', 'again', 'unbound');
  await send(c, '', 'again', 'new');
  expect(await drainQueue(a, 'again')).toEqual(['new']);
});

test.each([
  ['memory', IN_MEMORY],
  ['topic', {}],
])('three nodes that declare the same name concurrently get one queue: %s', async (name, options) => {
  const all = await channels();
  await Promise.all(all.map((channel) => channel.assertQueue(name, options)));
  await Promise.all(all.map((channel, i) => channel.bindQueue(name, 'amq.direct', `${name}${i}`)));
  for (const [i, channel] of all.entries()) await send(channel, 'amq.direct', `${name}${(i + 1) % 3}`, `${i}`);
  expect(await drainQueue(all[1], name)).toEqual(['0', '1', '2']);
  await all[2].deleteQueue(name);
  for (const channel of all) await expect(channel.checkQueue(name)).rejects.toThrow('NOT_FOUND');
});

test('only one of three connections that declare the same exclusive queue gets it', async () => {
  const results = await Promise.allSettled(
    (await channels()).map((each) => each.assertQueue('mine', { exclusive: true })),
  );
  expect(results.map(({ reason }) => reason?.code ?? 200).sort()).toEqual([200, 405, 405]);
});

test('an exclusive queue is deleted with its connection, which cascades to its auto-delete exchanges', async () => {
  const [a, b] = await channels();
  await a.assertExchange('outer', 'fanout', { autoDelete: true });
  await a.assertExchange('inner', 'fanout', { autoDelete: true });
  await a.bindExchange('inner', 'outer', '');
  await b.bindQueue((await b.assertQueue('', { exclusive: true })).queue, 'inner', '');
  await expect(a.deleteExchange('inner', { ifUnused: true })).rejects.toThrow("exchange 'inner' in vhost '/' in use");
  await b.hangUp();
  const check = async () => (await channelOn(nodes[2])).checkExchange('outer').catch(({ code }) => code);
  await expect.poll(check, POLL_OPTIONS).toBe(404);
});

test('a direct reply finds its channel on another node', async () => {
  const [requester, server] = await channels();
  await server.assertQueue('rpc', IN_MEMORY);
  await server.consume('rpc', ({ properties }) => server.sendToQueue(properties.replyTo, Buffer.from('pong')), {
    noAck: true,
  });
  const reply = Promise.withResolvers();
  await requester.consume('amq.rabbitmq.reply-to', reply.resolve, { noAck: true });
  await send(requester, '', 'rpc', 'ping', { replyTo: 'amq.rabbitmq.reply-to' });
  expect(`${(await reply.promise).content}`).toBe('pong');
});

test('x-delay delays a message, both for a topic and for an in-memory queue', async () => {
  const [a, b] = await channels();
  await a.assertExchange('slow', 'x-delayed-message', { arguments: { 'x-delayed-type': 'fanout' } });
  const got = { 'slow.stored': [], 'slow.memory': [] };
  for (const [queue, all] of Object.entries(got)) {
    await b.assertQueue(queue, queue === 'slow.memory' ? IN_MEMORY : {});
    await b.bindQueue(queue, 'slow', '');
    await b.consume(queue, ({ content, fields }) => all.push(`${fields.exchange} ${content}`), { noAck: true });
  }
  await send(a, 'slow', '', 'in an hour', { headers: { 'x-delay': 3_600_000 } });
  await send(a, 'slow', '', 'soon', { headers: { 'x-delay': 50 } });
  await expect.poll(() => got, POLL_OPTIONS).toEqual({ 'slow.stored': ['slow soon'], 'slow.memory': ['slow soon'] });
});

test("a message that violates a topic's schema closes the channel, and valid ones keep their order", async () => {
  const cli = (words, stdin) => command(words.split(' '), { node: nodes[0], stdin });
  await cli('schema add number - --type json', '{"type":"number"}');
  await cli('topic create numbers --value-schema number');
  const [a, b] = await channels();
  await a.assertQueue('numbers');
  await a.assertQueue('any', IN_MEMORY);
  for (const i of [1, 2, 3, 4]) a.sendToQueue('any', Buffer.from(`${i}`), { CC: i % 2 === 1 ? ['numbers'] : [] });
  await a.waitForConfirms();
  a.sendToQueue('any', Buffer.from('"five"'), { CC: ['numbers'] });
  expect(await a.failed).toMatch(/406.*topic numbers refuses/);
  expect([await drainQueue(b, 'any'), await drainQueue(b, 'numbers')]).toEqual([
    ['1', '2', '3', '4'],
    ['1', '3'],
  ]);
});

test("a restarted node learns the other nodes' in-memory queues, and they forget its own", async () => {
  const [a, , c] = await channels();
  await a.assertQueue('stays', IN_MEMORY);
  await a.bindQueue('stays', 'amq.fanout', '');
  await c.assertQueue('goes', IN_MEMORY);
  await nodes[2].stop();
  await start(3);
  await send(await channelOn(nodes[2]), 'amq.fanout', '', 'hello');
  expect(await drainQueue(a, 'stays')).toEqual(['hello']);
  await expect(a.checkQueue('goes')).rejects.toThrow('NOT_FOUND');
});
