/**
 * Tests policies and the consistent hash exchange together with permissions, other protocols, snapshots and clusters.
 * test/clients/amqp-clients/policies.test.ts compares their basic rules with RabbitMQ's.
 */
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { rowsOf } from '@robustmq/core/internal/meta';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import rhea from 'rhea';
import { expect, onTestFinished, test } from 'vitest';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { Site } from '../../features/snapshots/site.ts';
import { configIn, inFolder, portOf, withNode } from '../../support/node-fixture.ts';
import { channelOn, drainQueue, http, PASSWORD, POLL_OPTIONS, send } from './clients.ts';

const sets = ['brokers.amqp.port=0'];
const TO_DEAD = { 'dead-letter-exchange': '', 'dead-letter-routing-key': 'dead' };
const KEYS = [...'abcdefghijklmnopqrst'];

async function put(node, name, pattern, definition, user) {
  expect((await http(node, `PUT policies/%2F/${name}`, { pattern, definition }, user)).status).toBeLessThan(300);
}

const lengthOf = (channel, queue) =>
  expect.poll(async () => (await channel.checkQueue(queue)).messageCount, POLL_OPTIONS);

async function declareHashed(channel) {
  await channel.assertExchange('hashed', 'x-consistent-hash');
  for (const queue of ['h1', 'h2']) {
    await channel.assertQueue(queue);
    await channel.bindQueue(queue, 'hashed', '1');
  }
}

/** @returns the keys that each queue has received */
async function sendHashed(channel) {
  await Promise.all(KEYS.map((key) => send(channel, 'hashed', key, key)));
  return [await drainQueue(channel, 'h1'), await drainQueue(channel, 'h2')];
}

test.each([
  ['on a topic', {}],
  ['in memory', { durable: false, autoDelete: true }],
])('a queue %s follows each change of its policy, and keeps its unacknowledged messages', (_, options) =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    await http(node, 'POST definitions/%2F', { policies: [{ name: 'p', pattern: '^jobs', definition: TO_DEAD }] });
    await channel.assertQueue('dead');
    await channel.assertQueue('jobs', options);
    for (const text of ['rejected', 'held', 'dropped', 'waiting']) await send(channel, '', 'jobs', text);
    channel.reject(await channel.get('jobs'), false);
    const held = await channel.get('jobs');
    await lengthOf(channel, 'dead').toBe(1);
    // only the dead-letter queue is polled, since a request to `jobs` would wake that queue
    await put(node, 'p', '^jobs', { ...TO_DEAD, 'max-length': 1 });
    await lengthOf(channel, 'dead').toBe(2);
    await put(node, 'p', '^jobs', { ...TO_DEAD, 'message-ttl': 0 });
    expect(await drainQueue(channel, 'jobs')).toEqual(['waiting']);
    await send(channel, '', 'jobs', 'expired');
    await lengthOf(channel, 'dead').toBe(3);
    expect(await drainQueue(channel, 'dead')).toEqual(['rejected', 'dropped', 'expired']);
    await http(node, 'DELETE policies/%2F/p');
    channel.reject(held, true);
    await send(channel, '', 'jobs', 'kept');
    expect(await drainQueue(channel, 'jobs')).toEqual(['held', 'kept']);
    await put(node, 'p', '^jobs', { expires: 1 });
    await expect.poll(async () => (await http(node, 'GET queues/%2F/jobs')).status, POLL_OPTIONS).toBe(404);
  }),
);

test("a policy's limit applies to other protocols, and its max-age to a stream's topic, until it is deleted", () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    await channel.assertQueue('q');
    await channel.assertQueue('log', { arguments: { 'x-queue-type': 'stream' } });
    await put(node, 'full', '^q$', { 'max-length': 1, overflow: 'reject-publish' });
    await put(node, 'aged', '^log$', { 'max-age': '1h' });
    await send(channel, '', 'q', 'first');
    await expect(send(channel, '', 'q', 'second')).rejects.toThrow('nack');
    const append = async () => (await http(node, 'POST v1/topics/q/records', { records: [{ value: 'x' }] })).status;
    const retention = () => node.storage.topic('log').settings.retention.ms;
    await expect.poll(append, POLL_OPTIONS).toBe(429);
    await expect.poll(retention, POLL_OPTIONS).toBe(3_600_000);
    for (const name of ['full', 'aged']) await http(node, `DELETE policies/%2F/${name}`);
    expect(await append()).toBeLessThan(300);
    await expect.poll(retention, POLL_OPTIONS).toBe(-1);
    await expect.poll(() => node.storage.topic('q').annotations['robust.guarded'], POLL_OPTIONS).toBeUndefined();
  }));

test('a policy is authorized when it is set, outlives its author, and reaches only queues of its vhost', () =>
  withNode({ sets: [...sets, 'access.anonymous=admin'] }, async (node) => {
    for (const [name, role] of Object.entries({ root: 'admin', operator: 'write', app: 'none' }))
      await http(node, `PUT v1/users/${name}`, { role, password: PASSWORD });
    const alter = { effect: 'allow', user: 'operator', operations: ['alter'], resource: 'cluster' };
    expect((await http(node, 'POST v1/rules', alter)).status).toBeLessThan(300);
    const operations = ['create', 'read', 'write'];
    await http(node, 'POST v1/rules', { effect: 'allow', user: 'app', operations, resource: 'topic', name: 'jobs' });
    await put(node, 'p', '^jobs', { ...TO_DEAD, 'message-ttl': 0 }, 'operator');
    const [admin, app] = [await channelOn(node), await channelOn(node, { user: 'app' })];
    await admin.assertQueue('dead');
    await app.assertQueue('jobs');
    await send(app, '', 'jobs', 'first');
    await lengthOf(admin, 'dead').toBe(1);
    await admin.assertQueue('secret');
    await http(node, 'POST v1/rules', {
      effect: 'deny',
      user: 'operator',
      operations,
      resource: 'topic',
      name: 'secret',
    });
    for (const policy of [
      { pattern: '^sec', definition: TO_DEAD },
      { pattern: '^jobs', definition: { ...TO_DEAD, 'dead-letter-routing-key': 'secret' } },
    ])
      expect((await http(node, 'PUT policies/%2F/no', policy, 'operator')).json.reason).toContain("queue 'secret'");
    expect((await http(node, 'DELETE v1/users/operator', {})).status).toBeLessThan(300);
    await send(app, '', 'jobs', 'second');
    await lengthOf(admin, 'dead').toBe(2);

    await node.storage.createTopic('plain', { overrides: { shards: 1 } });
    await http(node, 'PUT vhosts/other');
    await http(node, 'PUT queues/other/q', {});
    await put(node, 'p', '^jobs', { 'dead-letter-exchange': '', 'message-ttl': 0 });
    await send(admin, '', 'jobs', 'third', { CC: ['plain', 'amqp-other.q', 'dead'] });
    await lengthOf(admin, 'dead').toBe(4);
    for (const name of ['plain', 'amqp-other.q'])
      expect(await node.storage.shard(node.storage.topic(name), 0).offsets()).toMatchObject({ committed: 0 });
  }));

test('keys without effect are reported, an import changes no policy, and a deleted vhost loses its policies', () =>
  withNode({ sets }, async (node) => {
    const policy = { vhost: 'v', name: 'p', pattern: '', 'apply-to': 'all', priority: 0 };
    const policies = [
      { ...policy, definition: { 'federation-upstream-set': 'all', 'max-length': 2 } },
      { ...policy, name: 'quorum', priority: 1, definition: { 'delivery-limit': 3 } },
    ];
    const value = { pattern: '', 'apply-to': 'queues', priority: 0, definition: { 'max-length': 1 } };
    const parameters = [{ vhost: 'v', component: 'operator_policy', name: 'o', value }];
    const file = { vhosts: [{ name: 'v' }], policies, parameters, queues: [{ vhost: 'v', name: 'q' }] };
    const skipped = async (body) => (await http(node, 'POST definitions', body)).json.skipped;
    expect(await skipped(file)).toMatchObject([
      { name: 'p', reason: expect.stringContaining('federation-upstream-set') },
    ]);
    expect((await http(node, 'POST definitions', { policies: [{ ...policy, definition: {} }] })).status).toBe(400);
    expect((await http(node, 'GET definitions/v')).json).toMatchObject({ policies: policies.toReversed(), parameters });
    expect((await http(node, 'GET policies/v/p')).json.unapplied_keys).toEqual(['federation-upstream-set']);
    expect((await http(node, 'GET queues/v/q')).json).toMatchObject({
      effective_policy_definition: { 'max-length': 1 },
      unapplied_policy_keys: ['federation-upstream-set'],
      skipped_policies: [{ name: 'quorum', conflicting_keys: ['delivery-limit'] }],
    });
    for (const method of ['DELETE', 'PUT']) await http(node, `${method} vhosts/v`);
    expect((await http(node, 'GET definitions')).json).toMatchObject({ policies: [], parameters: [] });
  }));

test("a policy on a stream leaves the topic's other retention limit alone", () =>
  withNode({ sets }, async (node) => {
    await (await channelOn(node)).assertQueue('log', { arguments: { 'x-queue-type': 'stream', 'x-max-age': '1D' } });
    const ms = 30 * 86_400_000;
    await node.storage.alterTopic('log', { retention: { ms } });
    await put(node, 'p', '^log$', { 'max-length-bytes': 1e9 });
    await expect.poll(() => node.storage.topic('log').settings.retention, POLL_OPTIONS).toEqual({ ms, bytes: 1e9 });
  }));

test('an import creates no queue without its dead-letter policy, and the policy outlives the importing user', () =>
  withNode({ sets: [...sets, 'access.anonymous=admin'] }, async (node) => {
    for (const name of ['root', 'gone'])
      await http(node, `PUT v1/users/${name}`, { role: 'admin', password: PASSWORD });
    const importAs = (user, pattern) => {
      const policies = [{ name: 'p', pattern, definition: { ...TO_DEAD, 'message-ttl': 0 } }];
      return http(node, 'POST definitions/%2F', { policies, queues: [{ name: 'jobs' }, { name: 'dead' }] }, user);
    };
    expect(await importAs('gone', '^jobs(?!x)')).toMatchObject({
      status: 400,
      json: { reason: expect.stringMatching(/the import stopped.*pattern/) },
    });
    expect((await http(node, 'GET queues')).json).toEqual([]);
    expect((await importAs('gone', '^jobs')).json.skipped).toEqual([]);
    expect((await http(node, 'DELETE v1/users/gone', {})).status).toBeLessThan(300);
    const channel = await channelOn(node);
    await send(channel, '', 'jobs', 'expired');
    await lengthOf(channel, 'dead').toBe(1);
  }));

test('AMQP 1.0 messages are hashed like 0-9-1 messages', () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    await declareHashed(channel);
    const expected = await sendHashed(channel);
    const connection = rhea
      .create_container()
      .connect({ host: '127.0.0.1', port: portOf(node, 'amqp'), reconnect: false });
    connection.on('disconnected', () => {}).on('connection_error', () => {});
    for (const [name, table, messageOf] of [
      ['key', {}, (key) => ({ subject: key })],
      ['id', { 'hash-property': 'message_id' }, (key) => ({ message_id: key })],
      ['header', { 'hash-header': 'id' }, (key) => ({ application_properties: { id: key } })],
    ]) {
      await channel.assertExchange(name, 'x-consistent-hash', { arguments: table });
      for (const queue of ['h1', 'h2']) await channel.bindQueue(queue, name, '1');
      const sender = connection.open_sender(`/exchange/${name}`);
      await once(sender, 'sendable');
      for (const key of KEYS) {
        sender.send({ ...messageOf(key), body: rhea.message.data_section(Buffer.from(key)) });
        await once(sender, 'accepted');
      }
      const got = [await drainQueue(channel, 'h1'), await drainQueue(channel, 'h2')];
      for (const key of KEYS) await send(channel, name, key, key, { messageId: key, headers: { id: key } });
      expect([await drainQueue(channel, 'h1'), await drainQueue(channel, 'h2')], name).toEqual(got);
      expect(got.map((keys) => keys.length > 0)).toEqual([true, true]);
      if (name === 'key') expect(got).toEqual(expected);
    }
    connection.close();
  }));

test('a restored snapshot has the policies and the consistent hash exchanges', async () => {
  const site = await Site.open();
  const old = await site.start('old', sets);
  const before = await channelOn(old);
  await declareHashed(before);
  const expected = await sendHashed(before);
  // a queue's progress is stored a moment after a delivery, and a purge waits for that
  for (const queue of ['h1', 'h2']) await before.purgeQueue(queue);
  await put(old, 'p', '^short', { 'max-length': 1 });
  await site.create(old, 'one');
  const channel = await channelOn(await site.restored('one', 'new', sets));
  expect(await sendHashed(channel)).toEqual(expected);
  await channel.assertQueue('short');
  for (const text of 'ab') await send(channel, '', 'short', text);
  expect(await drainQueue(channel, 'short')).toEqual(['b']);
});

test('both are stored inside rows of the kind head', () =>
  inFolder(async (folder) => {
    const meta = new MemoryMeta();
    await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
    const node = await startNode(await configIn(folder, sets), { logger: silentLogger, wrapMeta: () => meta });
    try {
      await put(node, 'p', '', { 'max-length': 99 });
      await declareHashed(await channelOn(node));
      const rows = (await Array.fromAsync(rowsOf(meta, ''))).map((row) => `${Buffer.from(row.value.subarray(4))}`);
      const newer = rows.filter((row) => /"kind":"policy"|x-consistent-hash/.test(row));
      expect(newer.map((row) => JSON.parse(row).kind)).toEqual(Array(4).fill('head'));
    } finally {
      await node.stop();
    }
  }));

test('both hold on every node, after a failover, and after kill -9 of all nodes during a change', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-amqp-policies-'));
  const nodes = new ClusterNodes({
    folder,
    amqp: true,
    sets: ['engines.journal.use=journal', 'defaults.engine=journal'],
  });
  onTestFinished(async () => {
    await nodes.close();
    await rm(folder, { recursive: true, force: true });
  });
  await nodes.begin();
  const at = (id) => ({
    listeners: () =>
      ['amqp', 'admin'].map((protocol) => ({ protocol, host: '127.0.0.1', port: nodes.portsOf(id)[protocol] })),
  });
  const [two, three] = [await channelOn(at(2)), await channelOn(at(3))];
  await declareHashed(two);
  const expected = await sendHashed(two);
  for (const queue of ['jobs', 'dead']) await two.assertQueue(queue);
  await nodes.move('jobs', 0, 1);
  await put(at(2), 'p', '^jobs', { ...TO_DEAD, 'max-length': 3 });
  for (const text of 'abcd') await send(three, '', 'jobs', text);
  await lengthOf(three, 'dead').toBe(1);
  await two.assertQueue('safe', { arguments: { 'x-queue-type': 'quorum' } });
  await nodes.move('safe', 0, 1);
  const strategy = { overflow: 'reject-publish', 'dead-letter-strategy': 'at-least-once' };
  await put(at(2), 'safe', '^safe', { ...TO_DEAD, ...strategy, 'dead-letter-routing-key': 'late' });
  await send(three, '', 'safe', 'kept');
  three.reject(await three.get('safe'), false);
  await three.checkQueue('safe');
  await two.assertQueue('backlog');
  await nodes.move('backlog', 0, 1);
  await send(three, '', 'backlog', 'without a TTL');
  await put(at(2), 'ttl', '^backlog', { 'message-ttl': 3_600_000 });
  await send(three, '', 'backlog', 'for an hour');
  await nodes.node(1).kill();
  await put(at(2), 'ttl', '^backlog', { 'message-ttl': 0 });
  await lengthOf(three, 'backlog').toBe(2);
  await send(three, '', 'backlog', 'expired');
  for (const queue of ['jobs', 'h1', 'h2']) await three.checkQueue(queue);
  await send(three, '', 'jobs', 'e');
  await lengthOf(three, 'dead').toBe(2);
  expect(await sendHashed(three)).toEqual(expected);
  for (const queue of ['h1', 'h2']) await three.checkQueue(queue);

  // the policy is stored, but the queue and its topic may not have followed it yet
  await put(at(2), 'p', '^jobs', { 'max-length': 3, overflow: 'reject-publish' });
  await nodes.kill();
  await Promise.all(nodes.ids.map((id) => nodes.start(id)));
  const one = await channelOn(at(1));
  await lengthOf(one, 'jobs').toBe(3);
  expect(await drainQueue(one, 'backlog')).toEqual(['without a TTL', 'for an hour']);
  await expect(send(one, '', 'jobs', 'f')).rejects.toThrow('nack');
  const append = async () => (await http(at(1), 'POST v1/topics/jobs/records', { records: [{ value: 'x' }] })).status;
  await expect.poll(append, POLL_OPTIONS).toBe(429);
  for (const queue of ['h1', 'h2']) await one.purgeQueue(queue);
  expect((await http(at(1), 'GET queues/%2F/safe')).json).toMatchObject({ messages_ready: 0, messages_dlx: 1 });
  await one.assertQueue('late');
  await lengthOf(one, 'late').toBe(1);
  expect(await sendHashed(one)).toEqual(expected);
}, 180_000);
