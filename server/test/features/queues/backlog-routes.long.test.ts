import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { encodeBatch, silentLogger, systemClock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import { connect } from 'amqplib';
import { Kafka } from 'kafkajs';
import { afterAll, expect, test, vi } from 'vitest';
import { applyRetention } from '../../../../core/src/shard/upkeep/retention.ts';
import { firstSorted } from '../../../src/features/queues/first-sorted.ts';
import { LocalQueues } from '../../../src/features/queues/local-queues.ts';
import { QueueSampler } from '../../../src/features/queues/sampler.ts';
import { startNode } from '../../../src/index.ts';
import { backlogsAt, commitOffset, fill } from '../../support/backlogs.ts';
import { command, configIn, portOf, urlOf } from '../../support/node-fixture.ts';

const folder = await mkdtemp(join(tmpdir(), 'robust-backlogs-'));
const sets = [
  'amqp.enabled=true',
  'amqp.port=0',
  'rocketmq.enabled=true',
  'rocketmq.port=0',
  'rocketmq.remoting.port=0',
];
const node = await startNode(
  await configIn(
    folder,
    sets.map((set) => `brokers.${set}`),
  ),
  { logger: silentLogger },
);
const connection = await connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
const channel = await connection.createConfirmChannel();
const { api, queue, peek, purge, write, receive, metric } = backlogsAt(urlOf(node));
const expectQueue = (kind, name, figures) => expect.poll(() => queue(kind, name)).toMatchObject(figures);
afterAll(async () => {
  await connection.close();
  await node.stop();
  await rm(folder, { recursive: true });
});

test.each([
  ['stored', {}],
  ['memory', { durable: false, autoDelete: true }],
])('an AMQP queue (%s) reports its figures, and a peek changes nothing', async (name, options) => {
  await fill(channel, name, 8, options);
  const [first, second, third] = [await channel.get(name), await channel.get(name), await channel.get(name)];
  await channel.get(name);
  channel.ack(first);
  channel.reject(second, false);
  channel.reject(third, true);
  const totals = { published: 8, delivered: 4, redelivered: 0, acknowledged: 1, deadLettered: 0, dropped: 1 };
  await expectQueue('amqp', name, {
    ready: 5,
    unacknowledged: 1,
    consumers: 0,
    totals,
    oldestAgeMs: expect.any(Number),
  });
  expect(await peek('amqp', name, 3)).toEqual(['m2 1', 'm4 0', 'm5 0']);
  expect(await peek('amqp', name, 3)).toEqual(['m2 1', 'm4 0', 'm5 0']);
  await channel.get(name, { noAck: true });
  expect((await channel.get(name, { noAck: true })).fields.redelivered).toBe(false);
  expect(await purge('amqp', name)).toEqual({
    purged: 3,
    effects: expect.objectContaining({ records: 3, backup: 'no' }),
  });
  await expectQueue('amqp', name, { ready: 0, unacknowledged: 1, totals: { delivered: 6, redelivered: 1 } });
});

test('a peek follows priorities, and dead letters are counted', async () => {
  await channel.assertQueue('letters');
  await channel.assertQueue('urgent', { maxPriority: 2, deadLetterExchange: '', deadLetterRoutingKey: 'letters' });
  for (const priority of [0, 2, 1]) channel.sendToQueue('urgent', Buffer.from(`p${priority}`), { priority });
  await channel.waitForConfirms();
  expect(await peek('amqp', 'urgent')).toEqual(['p2 0', 'p1 0', 'p0 0']);
  channel.reject(await channel.get('urgent'), false);
  await expectQueue('amqp', 'urgent', { ready: 2, totals: { deadLettered: 1, dropped: 0 } });
  await expectQueue('amqp', 'letters', { ready: 1 });
});

test('a new queue is found while a slow sample without it is being reused', async () => {
  const { sample } = QueueSampler.prototype;
  const slow = vi.spyOn(QueueSampler.prototype, 'sample').mockImplementation(function () {
    return sleep(150).then(() => sample.call(this));
  });
  while (slow.mock.calls.length === 0) await api('backlogs');
  slow.mockRestore();
  for (const name of ['newer', 'newest']) {
    await fill(channel, name, 1);
    expect(await peek('amqp', name)).toEqual(['m0 0']);
    await channel.deleteQueue(name);
  }
});

test('the lookup of a missing queue gathers the queues once', async () => {
  await fill(channel, 'purged', 1);
  // discards the shared figures
  await purge('amqp', 'purged');
  await channel.deleteQueue('purged');
  const page = vi.spyOn(LocalQueues.prototype, 'page');
  expect(await peek('amqp', 'missing')).toBeUndefined();
  expect(page).toHaveBeenCalledTimes(1);
  page.mockRestore();
});

test('a stream cannot be purged, and an exclusive queue can be neither purged nor read', async () => {
  await fill(channel, 'log', 3, { arguments: { 'x-queue-type': 'stream' } });
  await fill(channel, 'own', 2, { exclusive: true });
  await expectQueue('stream', 'log', { ready: 3, actions: ['peek'] });
  await expectQueue('amqp', 'own', { ready: 2, actions: [] });
  expect(await peek('stream', 'log')).toEqual(['m0 0', 'm1 0', 'm2 0']);
  expect(await purge('stream', 'log')).toMatchObject({ code: 'NOT_SUPPORTED' });
  expect(await purge('amqp', 'own')).toMatchObject({ code: 'NOT_SUPPORTED' });
  expect(await api('backlogs/messages?kind=amqp&name=own')).toMatchObject({ code: 'NOT_SUPPORTED' });
});

test('a share group reports its figures and rates, and a purge keeps what consumers hold', async () => {
  await write('jobs', 10);
  const [accepted, released, held] = await receive('workers', 'jobs', 3);
  const settle = ({ receipt }, outcome) => api('queues/workers/settle', { receipts: [receipt], outcome });
  await settle(accepted, 'accept');
  await settle(released, 'release');
  const totals = { published: 10, delivered: 3, acknowledged: 1 };
  await expectQueue('share', 'workers', {
    ready: 8,
    unacknowledged: 1,
    topics: ['jobs'],
    totals,
    oldestAgeMs: expect.any(Number),
  });
  expect(await peek('share', 'workers', 2)).toEqual(['m1 1', 'm3 0']);
  expect(await metric('ready_messages')).toMatchObject({ workers: 8 });
  expect(await purge('share', 'workers')).toEqual({
    purged: 8,
    effects: {
      records: 0,
      bytes: 0,
      changes: [],
      lines: [expect.stringMatching(/skips 8 messages.*stay in their topics/)],
    },
  });
  expect(await settle(held, 'accept')).toEqual({ notHeld: [] });
  await write('jobs', 1);
  expect(await receive('workers', 'jobs', 9)).toMatchObject([{ offset: 10 }]);
  await expect
    .poll(() => write('jobs', 1).then(async () => (await queue('share', 'workers')).rates?.published), {
      interval: 200,
    })
    .toBeGreaterThan(0);
});

test('a RocketMQ group that commits offsets has a backlog', async () => {
  await write('orders', 6);
  expect(await commitOffset(portOf(node, 'rocketmq-remoting'), 'pullers', 'orders', 4)).toBe(0);
  await expectQueue('rocketmq-pull', 'pullers', { ready: 2, consumers: 0, actions: ['peek'] });
  expect(await peek('rocketmq-pull', 'pullers')).toEqual(['m4 0', 'm5 0']);
});

test('a backlog has no markers or aborted records, covers uncommitted shards, and a poller is a consumer', async () => {
  await api('topics', { name: 'paid', settings: { shards: 2 } });
  for (let polls = 0; polls < 2; polls++) await api('queues/payers/receive', { topic: 'paid' });
  await commitOffset(portOf(node, 'rocketmq-remoting'), 'auditors', 'paid', 0);
  const kafka = new Kafka({ brokers: [`127.0.0.1:${portOf(node, 'kafka')}`], logLevel: 0 });
  const producer = kafka.producer({ transactionalId: 'pay' });
  await producer.connect();
  for (const end of ['commit', 'abort', 'commit']) {
    const transaction = await producer.transaction();
    await transaction.send({ topic: 'paid', messages: [0, 1].map((partition) => ({ partition, value: end })) });
    await transaction[end]();
  }
  await producer.disconnect();
  await expectQueue('share', 'payers', { ready: 4, consumers: 1, totals: { published: 12 } });
  await expectQueue('rocketmq-pull', 'auditors', { ready: 4 });
  expect(await receive('payers', 'paid', 99)).toHaveLength(4);
});

test('expired messages leave a backlog before a consumer reaches them', async () => {
  await api('topics', { name: 'offers', settings: { shards: 1 } });
  await api('queues/buyers/receive', { topic: 'offers' });
  await commitOffset(portOf(node, 'rocketmq-remoting'), 'browsers', 'offers', 0);
  const records = [1, 3_600_000, 61_000, undefined].map((ttl) => ({
    timestamp: Date.now() - 60_000,
    key: null,
    value: Buffer.from('x'),
    headers: ttl === undefined ? [] : [{ key: 'robust.ttl', value: Buffer.from(`${ttl}`) }],
  }));
  await node.storage.shard(node.storage.topic('offers'), 0).append([encodeBatch(records)]);
  await expectQueue('share', 'buyers', { ready: 2 });
  await node.storage.alterTopic('offers', { messageTtlMs: 1000 });
  await expectQueue('share', 'buyers', { ready: 1 });
  await expectQueue('rocketmq-pull', 'browsers', { ready: 1 });
  expect(await receive('buyers', 'offers', 9)).toHaveLength(1);
});

test('a hold keeps what is unfinished from a written retention', async () => {
  await api('topics', { name: 'brief', settings: { shards: 1 } });
  const shard = node.storage.shard(node.storage.topic('brief'), 0);
  for (let segments = 0; segments < 3; segments++) await write('brief', 2).then(() => shard.log.rollNow());
  const receipts = (await receive('slow', 'brief', 2)).map(({ receipt }) => receipt);
  const check = async (bytes) => {
    await node.storage.alterTopic('brief', { retention: { bytes } });
    await applyRetention(shard.log);
    await Queues.of(node.storage).holds.round();
    await applyRetention(shard.log);
    return (await shard.offsets()).logStart;
  };
  expect((await command(['queue', 'set', 'slow', '--hold', 'true'], { node })).out).toContain('hold');
  expect(await check(1)).toBe(0);
  expect((await command(['queue', 'set', 'unused', '--hold', 'true'], { node })).error).toContain('nothing is held');
  await command(['queue', 'delete', 'unused'], { node });
  expect(await api('topics/brief')).toMatchObject({ heldBy: 'queue "slow"' });
  await api('queues/slow/settle', { receipts });
  await expect.poll(() => check(1)).toBe(2);
  expect((await receive('slow', 'brief', 1))[0]).toMatchObject({ offset: 2 });
  await api('queues/slow', undefined, 'DELETE');
  await expect.poll(() => check(1)).toBe(4);
});

test('retries that are due take turns with new messages', async () => {
  await api('topics', { name: 'flaky', settings: { shards: 1 } });
  const rounds = [];
  for (let at = 0; at < 3; at++) rounds.push(await write('flaky', 1000).then(() => receive('turns', 'flaky', 1000)));
  for (const messages of rounds)
    await api('queues/turns/settle', { receipts: messages.map(({ receipt }) => receipt), outcome: 'release' });
  await write('flaky', 1);
  const offsets = [];
  for (let at = 0; at < 4; at++)
    offsets.push((await api('queues/turns/receive', { topic: 'flaky' })).messages[0].offset);
  expect(offsets).toEqual([0, 3000, 1, 2]);
});

test('queue ls shows every kind, and its JSON is unchanged without --kind', async () => {
  await fill(channel, 'ls-amqp', 2);
  await api('queues/ls-share', {}, 'PATCH');
  const ls = async (...flags) => (await command(['queue', 'ls', ...flags], { node })).out;
  await expect.poll(() => ls()).toMatch(/^QUEUE +MEMBERS.*\nls-amqp +0 +amqp +\/ +2 +0 +\d+s\nls-share +0 +share/s);
  const named = (text) => JSON.parse(text).filter(({ name }) => name.startsWith('ls-'));
  expect(named(await ls('--json'))).toEqual([{ name: 'ls-share', members: 0 }]);
  expect(named(await ls('--json', '--kind', 'amqp'))).toMatchObject([{ name: 'ls-amqp', ready: 2 }]);
});

test.each([
  'backlogs?limit=1001',
  'backlogs?sort=constructor',
  'backlogs?skip=-1',
  'backlogs/queue?name=x',
  'backlogs/messages?kind=amqp&name=stored&limit=101',
])('%s is refused', async (path) => expect(await api(path)).toMatchObject({ code: 'REQUEST_INVALID' }));

test('with more queues than series, the fullest are exported and listed first, and the rest are summed', async () => {
  const options = { exclusive: true };
  for (let at = 0; at < 520; at++) await fill(channel, `many-${at}`, at === 519 ? 5000 : 1, options);
  const names = async (query) => (await api(`backlogs?search=many-&${query}`)).queues.map(({ name }) => name);
  await expect.poll(() => names('limit=2')).toEqual(['many-519', 'many-0']);
  expect(await names('sort=name&skip=518')).toEqual(['many-98', 'many-99']);
  const { queues } = await api('backlogs?limit=1000');
  const ready = await metric('ready_messages');
  expect(Object.keys(ready)).toHaveLength(501);
  expect(ready['many-519']).toBe(5000);
  const sum = (numbers) => numbers.reduce((all, one) => all + one, 0);
  expect(sum(Object.values(ready))).toBe(sum(queues.flatMap((one) => (one.kind === 'stream' ? [] : one.ready))));
});

test.each([0, 1, 300, 5000])('the first %i of many items are those of a full sort', async (count) => {
  const items = Array.from({ length: 2000 }, (_, at) => ({ at, value: (at * 7919) % 101 }));
  const compare = (one, other) => one.value - other.value;
  expect(await firstSorted(items, count, compare, new Pace(systemClock))).toEqual(
    items.toSorted(compare).slice(0, count),
  );
});
