import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { StorageError, silentLogger, systemRandom } from '@robustmq/core';
import { initCluster, Service } from '@robustmq/core/internal/cluster';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import rhea from 'rhea';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { QueueHandle } from '../../../../brokers/amqp/src/queue/handle.ts';
import { configIn, portOf, urlOf } from '../../support/node-fixture.ts';
import { channelOn, http, PASSWORD, POLL_OPTIONS, send } from './clients.ts';

const meta = new MemoryMeta();
const folder = await mkdtemp(join(tmpdir(), 'robust-amqp-'));
const nodes = [];
const get = async (path, user) => (await http(nodes[0], `GET ${path}`, undefined, user)).json;

beforeAll(async () => {
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  for (const id of [1, 2, 3]) {
    const config = await configIn(folder, [
      `node.id=${id}`,
      `data=./${id}`,
      'brokers.amqp.port=0',
      'access.anonymous=admin',
    ]);
    nodes.push(await startNode(config, { logger: silentLogger, wrapMeta: () => meta }));
  }
});

afterAll(async () => {
  await Promise.all(nodes.map((node) => node.stop()));
  await rm(folder, { recursive: true, force: true });
});

test('the overview asks only the queues with new messages, and a page sorts no names again', async () => {
  await http(nodes[0], 'PUT vhosts/idle');
  const channel = await channelOn(nodes[0], { vhost: 'idle' });
  const names = Array.from({ length: 6 }, (_, at) => `idle-${at}`);
  for (const name of names.toReversed()) {
    await channel.assertQueue(name);
    for (const text of ['a', 'b']) await send(channel, '', name, text);
  }
  const counts = vi.spyOn(QueueHandle.prototype, 'counts');
  onTestFinished(() => vi.restoreAllMocks());
  const overview = async (node) => {
    counts.mockClear();
    const { queue_totals: totals, message_stats: stats } = (await http(node, 'GET overview')).json;
    return [totals.messages_ready, totals.messages_unacknowledged, stats.publish, counts.mock.calls.length];
  };
  for (const node of nodes) await expect.poll(() => overview(node), POLL_OPTIONS).toEqual([12, 0, 12, 0]);
  await channel.get(names[0]);
  await send(channel, '', names[1], 'c');
  expect(await overview(nodes[1])).toEqual([12, 1, 13, 1]);

  const page = async () => (await get('queues/idle?page=1&page_size=2')).items.map(({ name }) => name);
  const sort = vi.spyOn(Array.prototype, 'sort');
  expect(await page()).toEqual(names.slice(0, 2));
  expect(sort.mock.contexts.filter((list) => list.includes(names[5]))).toEqual([]);
  sort.mockRestore();
  for (const [at, name] of names.entries()) {
    await channel.deleteQueue(name);
    expect(await page()).toEqual(names.slice(at + 1, at + 3));
  }
});

test('the counts of a queue name a node that has not said how many of its messages it holds', async () => {
  await http(nodes[0], 'PUT queues/%2F/counted', { durable: true });
  onTestFinished(() => http(nodes[0], 'DELETE queues/%2F/counted'));
  const { call } = Service.prototype;
  const silent = vi.spyOn(Service.prototype, 'call').mockImplementation(function (node, request, options) {
    if (node === 3 && request === null) return Promise.reject(new StorageError('TIMEOUT', 'no answer'));
    return call.call(this, node, request, options);
  });
  onTestFinished(() => silent.mockRestore());
  const named = async (path) => (await fetch(`${urlOf(nodes[0])}/api/${path}`)).headers.get('x-incomplete-nodes');
  for (const path of ['queues', 'queues/%2F/counted', 'overview'])
    await expect.poll(() => named(path), POLL_OPTIONS).toBe('robustmq@3');
  silent.mockRestore();
  await expect.poll(() => named('queues'), POLL_OPTIONS).toBeNull();
});

test('any node lists and closes the connections, channels and consumers of all nodes', async () => {
  await expect.poll(async () => (await get('nodes')).filter(({ running }) => running).length, POLL_OPTIONS).toBe(3);
  await http(nodes[0], 'PUT users/app', { tags: '', password: PASSWORD });
  await http(nodes[1], 'PUT permissions/%2F/app', { configure: '.*', write: '.*', read: '.*' });
  const patterns = async () => (await http(nodes[2], 'GET permissions/%2F/app')).json;
  await expect.poll(patterns, POLL_OPTIONS).toMatchObject({ configure: '.*', write: '.*', read: '.*' });
  const channel = await channelOn(nodes[1], { user: 'app' });
  await channel.assertQueue('work');
  await channel.prefetch(7);
  await send(channel, '', 'work', 'held');
  await new Promise((resolve) => channel.consume('work', resolve, { consumerTag: 'worker' }));
  const other = rhea
    .create_container()
    .connect({ host: '127.0.0.1', port: portOf(nodes[2], 'amqp'), reconnect: false });
  onTestFinished(() => other.close());
  other.on('disconnected', () => {});
  await once(other.open_receiver({ name: 'link', source: '/queues/work' }), 'receiver_open');

  const connections = await get('connections');
  expect(connections).toMatchObject([
    { node: 'robustmq@2', user: 'app', vhost: '/', protocol: 'AMQP 0-9-1', channels: 1 },
    { node: 'robustmq@3', user: 'anonymous', vhost: '/', protocol: 'AMQP 1.0', channels: 1 },
  ]);
  const name = encodeURIComponent(connections[0].name);
  const shown = { confirm: true, prefetch_count: 7, consumer_count: 1, messages_unacknowledged: 1, number: 1 };
  expect(await get(`connections/${name}/channels`)).toMatchObject([shown]);
  expect(await get(`channels/${name}%20(1)`)).toMatchObject(shown);
  expect(await get('consumers/%2F')).toMatchObject([
    { consumer_tag: 'worker', prefetch_count: 7, ack_required: true, queue: { name: 'work', vhost: '/' } },
    { consumer_tag: 'link', channel_details: { node: 'robustmq@3' } },
  ]);
  expect((await get('overview')).object_totals).toMatchObject({ connections: 2, channels: 2, consumers: 2 });
  for (const list of ['connections', 'channels', 'consumers']) expect(await get(list, 'app')).toHaveLength(1);

  expect((await http(nodes[0], `DELETE connections/${name}`)).status).toBe(204);
  expect(await channel.closed).toContain('CONNECTION-FORCED');
  expect((await http(nodes[0], `DELETE connections/${name}`)).status).toBe(404);
});

test('lists are filtered, sorted and paged, and a pattern that backtracks is refused without holding up others', async () => {
  const names = Array.from({ length: 1200 }, (_, n) => `x-${`${n}`.padStart(4, '0')}`);
  const exchanges = [...names, `${'a'.repeat(60)}!`].map((name) => ({ name, vhost: '/', durable: name !== 'x-0007' }));
  await http(nodes[0], 'POST definitions', { exchanges });
  expect(await get('exchanges?name=X-&columns=name')).toEqual(names.map((name) => ({ name })));
  expect((await get('definitions')).exchanges).toHaveLength(1201);
  expect(await get('exchanges?page=2&page_size=3&use_regex=true&name=^X-(?!0)&sort_reverse=true')).toMatchObject({
    items: [{ name: 'x-1196' }, { name: 'x-1195' }, { name: 'x-1194' }],
    filtered_count: 200,
    page_count: 67,
  });
  expect((await get('exchanges?page=1&page_size=1&sort=durable')).items).toMatchObject([{ name: 'x-0007' }]);
  expect(await get('overview?columns=object_totals.queues')).toEqual({ object_totals: { queues: 1 } });

  const [slow, quick] = await Promise.all(
    ['^(a%2B)%2B$', '^x-0001$'].map((pattern) => get(`exchanges?use_regex=true&name=${pattern}`)),
  );
  expect(slow.reason).toContain('takes more than');
  expect(quick).toMatchObject([{ name: 'x-0001' }]);
});

test.each([
  ['stored', {}],
  ['in-memory', { durable: false, autoDelete: true }],
])('every node reports the totals and rates of a queue: %s', async (name, options) => {
  const channel = await channelOn(nodes[1]);
  await channel.assertQueue(name, options);
  const statsOn = async (node) => (await http(node, `GET queues/%2F/${name}`)).json.message_stats;
  for (const node of nodes) expect(await statsOn(node)).toMatchObject({ publish: 0, ack_details: { rate: 0 } });
  for (const text of ['a', 'b', 'c']) await send(channel, '', name, text);
  expect((await statsOn(nodes[0])).publish_details.rate).toBeGreaterThan(0);
  channel.nack(await channel.get(name));
  await channel.checkQueue(name);
  channel.ack(await channel.get(name));
  await channel.checkQueue(name);
  for (const node of nodes) {
    const stats = await statsOn(node);
    expect(stats).toMatchObject({ publish: 3, deliver_get: 2, redeliver: 1, ack: 1 });
    expect(stats.ack_details.rate).toBeGreaterThan(0);
    expect(stats.deliver_get_details.rate).toBeCloseTo(2 * stats.ack_details.rate, 2);
  }
  expect((await get('overview')).message_stats.ack).toBeGreaterThan(0);
});

test('health checks pass on a healthy node, and fail for a missing listener', async () => {
  const statusOf = async (check) => (await http(nodes[1], `GET health/checks/${check}`)).status;
  const port = `port-listener/${portOf(nodes[1], 'amqp')}`;
  for (const check of ['local-alarms', 'virtual-hosts', 'node-is-quorum-critical', 'protocol-listener/amqp091', port])
    expect(await statusOf(check), check).toBe(200);
  for (const check of ['port-listener/1', 'protocol-listener/amqps']) expect(await statusOf(check), check).toBe(503);
});
