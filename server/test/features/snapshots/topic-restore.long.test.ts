import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeBatch } from '@robustmq/core';
import { timeOfName } from '@robustmq/core/internal/snapshot';
import { servicesOf } from '@robustmq/core/internal/storage';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Request, Status } from '../../../../brokers/rocketmq/src/remoting/codes.ts';
import { knownRetentions } from '../../../../core/src/chain/backed-up.ts';
import { restoringKey } from '../../../../core/src/topics/table.ts';
import { connectKafka } from '../../../../test/clients/access/kafka-client.ts';
import { RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { DAY, leapingClock } from '../../support/leaping-clock.ts';
import { command, portOf, urlOf } from '../../support/node-fixture.ts';
import { append, nextSnapshot, recordsOf, Site } from './site.ts';

vi.setConfig({ testTimeout: 120_000 });
const POLL = { timeout: 30_000, interval: 200 };
const SETS = ['snapshots.dir=./snapshots', 'snapshots.every=1s', 'storage.maintenanceIntervalMs=200ms'];
const inBucket = (store) => [...SETS, `engines.lake=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`];
const RECORDS = ['0 a', '1 b', '2 c'];

async function backedUp(sets = SETS, flags = '', prepare = async (_node) => {}) {
  const site = await Site.open(sets);
  const node = await site.start();
  await run(node, `topic create orders ${flags}`);
  await append(node, 'orders', ['a', 'b', 'c']);
  await prepare(node);
  return { site, node, ...(await nextSnapshot(node)) };
}

async function run(node, line) {
  const { code, out, error } = await command(line.trim().split(' '), { node });
  expect({ line, code, error: code === 0 ? '' : error }).toEqual({ line, code: 0, error: '' });
  return out + error;
}

/** A snapshot from before the segment was sealed has its own copy. Only such a one may fail the erasure. */
async function eraseOrders(node) {
  const { code, error } = await command(['topic', 'delete', 'orders', '--erase'], { node });
  const named = error.match(/auto-[\d-]+/g) ?? [];
  expect(code, error).toBe(named.length > 0 ? 1 : 0);
  for (const name of named) {
    await run(node, `topic restore orders --at ${new Date(timeOfName(name)).toISOString()} --as ${name}`);
    expect(await recordsOf(node, name)).toContain('0 a');
  }
}

async function api(node, request, json?, user?) {
  const [method, path] = request.split(' ');
  const headers = {
    ...(json && { 'content-type': 'application/json' }),
    ...(user && { authorization: `Basic ${btoa(`${user}:a-secret-word`)}` }),
  };
  const response = await fetch(urlOf(node) + path, { method, headers, body: JSON.stringify(json) });
  return { status: response.status, body: await response.json().catch(() => undefined) };
}

async function kafkaOf(node) {
  const client = await connectKafka({ kafka: portOf(node, 'kafka') });
  onTestFinished(() => client.close());
  const find = (groupId) => client.call('FindCoordinator', { coordinatorKeys: [groupId] });
  return {
    async commit(groupId, name, committedOffset) {
      const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset }] }];
      await find(groupId);
      await client.call('OffsetCommit', { groupId, generationIdOrMemberEpoch: -1, topics }, { version: 8 });
    },
    async position(groupId, name) {
      const request = { groupId, topics: [{ name, partitionIndexes: [0] }] };
      await find(groupId);
      return (await client.call('OffsetFetch', request, { version: 7 })).topics[0].partitions[0].committedOffset;
    },
  };
}

test.each(['local', 'journal', 'memory'])(
  'a deleted topic on %s comes back with the command that its deletion names',
  async (engine) => {
    const sets = [...SETS, ...(engine === 'journal' ? ['engines.journal={"use":"journal","replicas":1}'] : [])];
    const { site, node } = await backedUp(sets, `--engine ${engine} --retention 3d`);
    expect(await run(node, 'topic delete orders --dry-run')).toContain(
      'could be deleted.\nThis deletes up to 3 records',
    );
    const [, line] = /: robust-server (topic restore .*)/.exec(await run(node, 'topic delete orders'));
    const [state, source] = engine === 'memory' ? ['snapshot', 'from snapshot'] : ['deleted', 'at its offsets'];
    expect((await api(node, 'GET /api/v1/deleted-topics')).body.topics).toMatchObject([{ name: 'orders', state }]);
    expect(await run(node, `${line} --dry-run`)).toMatch(new RegExp(`could be restored ${source}.*: up to 3 records`));
    expect(node.storage.topic('orders')).toBeUndefined();
    expect((await run(node, line)).includes('Not restored: records and changes from after')).toBe(engine === 'memory');
    expect(await recordsOf(node, 'orders')).toEqual(RECORDS);
    expect((await api(node, 'GET /api/v1/deleted-topics')).body.topics).toEqual([]);
    await node.stop();
    const again = await site.start();
    expect(again.storage.topic('orders').settings.retention.ms).toBe(3 * 86_400_000);
    expect(await recordsOf(again, 'orders')).toEqual(RECORDS);
  },
);

test('a bucket topic is kept, shown in status and cost, and restored; --erase gives it up', () =>
  withStore(async (store) => {
    const { node, takenAt } = await backedUp(inBucket(store), '--engine lake', async (node) => {
      await node.storage.shard(node.storage.topic('orders'), 0).log.rollNow();
      await new Promise((resolve) => setTimeout(resolve, 6000));
    });
    const full = vi.spyOn(node.storage.environment.shortage, 'affects').mockReturnValue(true);
    expect(await run(node, 'topic delete orders --dry-run')).toContain('cannot bring back those in an archive');
    full.mockRestore();
    await run(node, 'topic delete orders');
    await expect.poll(() => run(node, 'status'), POLL).toMatch(/stores keep \d+B of deleted records/);
    expect(await run(node, 'cost')).toMatch(/for scheduled snapshots|for snapshots/);
    expect(node.metrics.sums('robust_backup_kept_bytes', '').get('')).toBeGreaterThan(0);
    await run(node, 'topic restore orders --as copy');
    expect(await recordsOf(node, 'copy')).toEqual(RECORDS);
    expect(await run(node, 'topic describe copy')).toContain('only through a mapping');
    await run(node, 'topic delete copy --erase');
    expect(await run(node, 'topic delete orders --erase --dry-run')).toMatch(/erases \d+B of records/);
    await run(node, 'topic restore orders');
    await eraseOrders(node);
    await expect.poll(() => run(node, 'status'), POLL).not.toContain('stores keep');
    expect(await run(node, `topic restore orders --at ${takenAt} --dry-run`)).toContain('offsets 0-2 of shard 0');
  }));

test('the output of a lowered retention says how to undo it', async () => {
  const { node } = await backedUp(SETS, '--retention 3d');
  const planned = await run(node, 'topic alter orders --retention 30ms --dry-run');
  expect(planned).toMatch(/retention.ms changes from 3d to 30ms\.\nThis deletes up to 3 records/);
  expect(await run(node, 'topic alter orders --retention 30d --dry-run')).toContain('No stored record goes now.');
  const out = await run(node, 'topic alter orders --retention 30ms --yes');
  await expect.poll(() => recordsOf(node, 'orders'), POLL).toEqual([]);
  expect(await run(node, /To undo it within 7d: robust-server (.*)/.exec(out)[1])).toContain(
    'earlier value of retention.ms',
  );
  expect(node.storage.topic('orders').settings.retention.ms).toBe(3 * 86_400_000);
  expect(await recordsOf(node, 'orders')).toEqual(RECORDS);
});

test('a lowered built-in retention names the undo too', async () => {
  const { node } = await backedUp(SETS);
  expect(await run(node, 'topic alter orders --retention 30ms --dry-run')).toContain('To undo it within 7d');
});

test('a lookup by key finds the keys that an undo has brought back', async () => {
  const { node } = await backedUp();
  await run(node, 'topic create state --cleanup compact');
  await run(node, 'pub state old-value --key old');
  await run(node, 'topic delete state');
  await run(node, 'pub state new-value --key new');
  expect(await command(['topic', 'get', 'state', 'old'], { node })).toMatchObject({ code: 1 });
  await run(node, 'topic restore state');
  expect(await run(node, 'topic get state old')).toContain('old-value');
});

test('a topic that is deleted again just after its restore is still in the snapshot', async () => {
  const site = await Site.open();
  const node = await site.start();
  await run(node, 'topic create orders');
  await append(node, 'orders', ['a']);
  await site.create(node);
  for (const line of ['topic delete orders', 'topic restore orders']) await run(node, line);
  expect((await command(['topic', 'restore', 'orders'], { node })).error).toContain('has no removal to undo');
  await run(node, /can bring them back: robust-server (.*)/.exec(await run(node, 'topic delete orders'))[1]);
  expect(await recordsOf(node, 'orders')).toEqual(['0 a']);
});

test('the deletion of a fresh copy names the snapshot that it came from', async () => {
  const site = await Site.open();
  const node = await site.start();
  await run(node, 'topic create orders');
  await append(node, 'orders', ['a', 'b', 'c']);
  await site.create(node, 'full');
  const at = new Date().toISOString();
  await node.storage.shard(node.storage.topic('orders'), 0).trim(3);
  await site.create(node, 'empty');
  await run(node, `topic restore orders --at ${at} --as copy`);
  await run(node, /can bring them back: robust-server (.*)/.exec(await run(node, 'topic delete copy'))[1]);
  expect(await recordsOf(node, 'copy')).toEqual(RECORDS);
});

test('a deleted topic is listed until a restore has all its records', async () => {
  const site = await Site.open();
  const node = await site.start();
  const listed = async () => (await api(node, 'GET /api/v1/deleted-topics')).body.topics.map(({ records }) => records);
  await run(node, 'topic create orders');
  await append(node, 'orders', ['a']);
  await site.create(node, 'early');
  await run(node, 'topic restore orders --as early');
  await append(node, 'orders', ['b', 'c']);
  await site.create(node, 'late');
  await run(node, 'topic delete orders');
  expect(await listed()).toEqual([3]);
  await run(node, 'topic restore orders');
  await site.create(node, 'restored');
  for (const line of ['topic delete orders', 'topic restore orders']) await run(node, line);
  expect(await listed()).toEqual([]);
  expect((await api(node, 'POST /api/v1/topic-restores', { topic: 'unknown' })).status).toBe(404);
});

test('with manual snapshots only, a restore takes the newest, and names it', async () => {
  const site = await Site.open();
  const node = await site.start();
  await run(node, 'topic create orders');
  await append(node, 'orders', ['a', 'b', 'c']);
  await site.create(node, 'full');
  const at = new Date().toISOString();
  await node.storage.shard(node.storage.topic('orders'), 0).trim(3);
  await site.create(node, 'empty');
  await run(node, 'topic delete orders');
  expect(await run(node, 'topic restore orders')).toMatch(/from snapshot empty of .*: 0 records/);
  await run(node, `topic restore orders --at ${at} --as before`);
  expect(await recordsOf(node, 'before')).toEqual(RECORDS);
});

test('a reader without a backlog gets every acknowledged record before the deletion', async () => {
  const { node } = await backedUp();
  const shard = node.storage.shard(node.storage.topic('orders'), 0);
  let [acknowledged, position] = [0, 0];
  const repeat = async (step) => {
    for (;;) await step();
  };
  const producing = repeat(async () => {
    ({ next: acknowledged } = await shard.append([encodeBatch([{ timestamp: 1, key: null, value: null }])]));
  }).catch(({ retryable }) => retryable);
  const reading = repeat(async () => {
    ({ next: position } = await shard.read(position, { maxBytes: 1 << 20, maxWaitMs: 60_000 }));
    await new Promise((resolve) => setTimeout(resolve, 50));
  }).catch(({ code }) => code);
  await expect.poll(() => position, POLL).toBeGreaterThan(20);
  await run(node, 'topic delete orders');
  expect([await producing, await reading, position]).toEqual([true, 'TOPIC_UNKNOWN', acknowledged]);
});

test('the command lists what can be brought back, and restores several topics', async () => {
  const { node } = await backedUp();
  const names = ['deleted', 'trimmed', 'reused'];
  for (const name of names) await run(node, `topic create ${name}`).then(() => append(node, name, ['a', 'b', 'c']));
  expect(await run(node, 'topic restore')).toBe('Nothing to restore.\n');
  await node.storage.shard(node.storage.topic('trimmed'), 0).trim(2);
  for (const line of ['topic delete deleted', 'topic delete reused', 'topic create reused']) await run(node, line);
  const lines = (await run(node, 'topic restore')).trim().split('\n');
  expect(
    lines
      .slice(1)
      .map((line) => line.replace(/ +\S+Z/g, '').split(/ {2,}/))
      .sort(),
  ).toEqual([
    ['deleted', 'deleted', '3', 'topic restore deleted'],
    ['reused', 'deleted, name reused', '3', 'topic restore reused --as reused-restored'],
    ['trimmed', 'records removed', '2', 'topic restore trimmed'],
  ]);
  const { code, out, error } = await command(['topic', 'restore', 'reused', 'deleted', 'trimmed'], { node });
  expect([code, out.match(/restored at its offsets/g).length]).toEqual([1, 2]);
  expect(error).toMatch(/1 of 3 topics were not restored.*--as reused-restored/s);
  await run(node, 'topic restore reused --as reused-restored');
  for (const name of ['deleted', 'trimmed', 'reused-restored']) expect(await recordsOf(node, name)).toEqual(RECORDS);
  expect(await run(node, 'topic restore')).toBe('Nothing to restore.\n');
});

test('cost counts the bytes that a copy shares with its original once', () =>
  withStore(async (store) => {
    const { node } = await backedUp(inBucket(store), '--engine lake', async (node) => {
      await node.storage.shard(node.storage.topic('orders'), 0).log.rollNow();
      await new Promise((resolve) => setTimeout(resolve, 6000));
    });
    const total = async () =>
      (await api(node, 'GET /api/v1/usage')).body.topics
        .flatMap(({ stored }) => stored)
        .reduce((sum, { bytes }) => sum + bytes, 0);
    const before = await total();
    const { bytes, sharedBytes } = JSON.parse(await run(node, 'topic restore orders --as copy --json'));
    expect([bytes, sharedBytes, await total()]).toEqual([0, before, before]);
    await run(node, 'topic delete orders');
    expect(await total()).toBe(before);
  }));

test('a copy under another name is denied to those who were denied the original', async () => {
  const { node } = await backedUp([...SETS, 'access.anonymous=admin']);
  for (const rule of ['deny reader read topic orders', 'deny other read topic ord*', 'allow third read topic orders'])
    await run(node, `acl add ${rule}`);
  const rulesOn = async (name) => (await run(node, 'acl ls')).split('\n').filter((line) => line.includes(name));
  expect(await run(node, 'topic restore orders --as orders-before --dry-run')).toContain('With 1 deny rule of orders');
  expect(await rulesOn('orders-before')).toEqual([]);
  await run(node, 'topic restore orders --as orders-before');
  expect(await rulesOn('orders-before')).toEqual([expect.stringMatching(/^deny +reader +\* +read /)]);
  await run(node, 'topic restore orders --as copy');
  expect(await rulesOn('copy')).toHaveLength(2);
});

test('an expiry counts only the records that are older than it', async () => {
  const site = await Site.open();
  const node = await site.start();
  await run(node, 'topic create orders');
  const records = [3, 1, 0].map((days) => ({ timestamp: Date.now() - days * 86_400_000, key: null, value: null }));
  await node.storage.shard(node.storage.topic('orders'), 0).append([encodeBatch(records)]);
  expect(await run(node, 'topic alter orders --message-ttl 365d --dry-run')).toContain('No stored record goes now.');
  expect(await run(node, 'topic alter orders --message-ttl 2d --dry-run')).toContain('deletes up to 1 record ');
});

test('a deletion does not promise the records of a transaction that was open at the snapshot', async () => {
  const site = await Site.open();
  const node = await site.start();
  await run(node, 'topic create orders');
  await append(node, 'orders', ['a']);
  const records = [1, 2, 3].map((timestamp) => ({ timestamp, key: null, value: null }));
  const batch = encodeBatch(records, { producer: { id: 1, epoch: 0, sequence: 0 }, transactional: true });
  await node.storage.shard(node.storage.topic('orders'), 0).append([batch]);
  await site.create(node);
  expect(await run(node, 'topic delete orders --dry-run')).toContain('all but the newest 3 records');
});

test('a deletion says which records no backup has', async () => {
  const site = await Site.open([]);
  const bare = await site.start();
  await run(bare, 'topic create orders');
  await append(bare, 'orders', ['a']);
  expect(await run(bare, 'topic delete orders --dry-run')).toContain('no snapshot location is configured');
  expect(await run(bare, 'topic delete orders --drop-table --dry-run')).toContain('also deletes its table');
  const node = await site.start('other', ['snapshots.dir=./snapshots']);
  await run(node, 'topic create orders');
  await append(node, 'orders', ['a']);
  expect(await run(node, 'topic delete orders --dry-run')).toContain('No backup can bring them back');
  await site.create(node, 'manual');
  await append(node, 'orders', ['b', 'c']);
  expect(await run(node, 'topic delete orders')).toContain('bring back all but the newest 2 records');
  await run(node, 'topic restore orders');
  expect(await recordsOf(node, 'orders')).toEqual(['0 a']);
});

test('Kafka groups get their positions back, and their lag leaves out the gap', async () => {
  const { node, takenAt } = await backedUp(SETS, '', async (node) =>
    (await kafkaOf(node)).commit('billing', 'orders', 2),
  );
  await append(node, 'orders', ['unsaved']);
  const kafka = await kafkaOf(node);
  await run(node, 'topic delete orders');
  expect(await run(node, `topic restore orders --at ${takenAt}`)).toContain(
    'With the positions of 1 Kafka group: billing.',
  );
  await run(node, `topic restore orders --at ${takenAt} --as copy`);
  expect([await kafka.position('billing', 'orders'), await kafka.position('billing', 'copy')]).toEqual([2, 2]);
  await append(node, 'orders', ['d']);
  await run(node, 'topic delete copy');
  expect(JSON.parse(await run(node, 'group describe billing --json'))).toMatchObject({ lag: { records: 2 } });
});

test('an undo names the Kafka groups that have moved past the restored records', async () => {
  const { node } = await backedUp();
  const kafka = await kafkaOf(node);
  await kafka.commit('stopped', 'orders', 1);
  await run(node, 'topic delete orders');
  await run(node, 'pub orders new');
  await kafka.commit('running', 'orders', 4);
  expect(await run(node, 'topic restore orders')).toMatch(/past the restored records: running\..*group reset/s);
  await run(node, 'topic delete orders');
  expect(await run(node, 'topic restore orders')).not.toContain('Kafka group');
});

test('after a disaster, a copy still goes back before a trim, a lowered retention or a re-creation', async () => {
  const names = ['trimmed', 'lowered', 'again'];
  const { site, node } = await backedUp(SETS, '', async (node) => {
    for (const name of names) await run(node, `pub ${name} old`);
  });
  await node.storage.shard(node.storage.topic('trimmed'), 0).trim(1);
  await run(node, 'topic alter lowered --retention 30ms --yes');
  await expect.poll(() => recordsOf(node, 'lowered'), POLL).toEqual([]);
  await run(node, 'topic delete again');
  await run(node, 'pub again new');
  await nextSnapshot(node);
  await node.stop();
  expect(await site.run('restore', '--latest', '--old-cluster-is-gone', '--data', 'new')).toMatchObject({ code: 0 });
  const restored = await site.start('new');
  for (const name of names) {
    await run(restored, `topic restore ${name} --as ${name}-copy`);
    expect([name, await recordsOf(restored, `${name}-copy`)]).toEqual([name, ['0 old']]);
  }
});

test('deleted schemas come back under their ids', async () => {
  const schema = JSON.stringify({ type: 'record', name: 'Order', fields: [{ name: 'id', type: 'long' }] });
  let id = 0;
  const { node } = await backedUp(SETS, '', async (node) => {
    ({ id } = (await api(node, 'POST /subjects/orders-value/versions', { schema })).body);
  });
  await run(node, 'topic delete orders');
  for (const query of ['', '?permanent=true'])
    expect((await api(node, `DELETE /subjects/orders-value${query}`)).status).toBe(200);
  expect(await run(node, 'topic restore orders')).toContain('With the deleted schemas of orders-value.');
  expect((await api(node, 'GET /subjects/orders-value/versions/latest')).body).toMatchObject({ id, version: 1 });
});

test('an MQTT subscriber gets the new messages of a restored topic, and not the old ones again', async () => {
  const site = await Site.open(SETS);
  const node = await site.start();
  const connect = async (options = {}) => {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`, options);
    onTestFinished(() => client.endAsync(true));
    return client;
  };
  const [online, offline] = [await connect(), await connect({ clientId: 'offline', clean: false })];
  const got = { online: [], offline: [], shared: [] };
  online.on('message', (_, payload) => got.online.push(`${payload}`));
  await online.subscribeAsync('#', { qos: 1 });
  const member = await connect();
  member.on('message', (_, payload) => got.shared.push(`${payload}`));
  await member.subscribeAsync('$share/g/#', { qos: 1 });
  await online.publishAsync('orders/1', 'old', { qos: 1 });
  await offline.subscribeAsync('#', { qos: 1 });
  await offline.endAsync();
  const [{ name }] = [...node.storage.topics()].filter(({ internal }) => !internal);
  await nextSnapshot(node);
  await run(node, `topic delete ${name}`);
  await run(node, `topic restore ${name}`);
  await run(node, `topic restore ${name} --as copy`);
  await online.publishAsync('orders/1', 'new', { qos: 1 });
  const back = mqtt.connect(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`, { clientId: 'offline', clean: false });
  onTestFinished(() => back.endAsync(true));
  back.on('message', (_, payload) => got.offline.push(`${payload}`));
  await expect.poll(() => got.offline.includes('new'), POLL).toBe(true);
  await online.publishAsync('orders/1', 'last', { qos: 1 });
  await expect
    .poll(() => got, POLL)
    .toEqual({ online: ['old', 'new', 'last'], offline: ['new', 'last'], shared: ['old', 'new', 'last'] });
});

test("an AMQP queue's messages come back once it is declared again", async () => {
  const site = await Site.open([...SETS, 'brokers.amqp.port=0']);
  const node = await site.start();
  const connection = await amqp.connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
  onTestFinished(() => connection.close());
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('jobs');
  for (const body of ['a', 'b']) channel.sendToQueue('jobs', Buffer.from(body), { persistent: true });
  await channel.waitForConfirms();
  const { takenAt } = await nextSnapshot(node);
  const queue = { kind: 'amqp', name: 'jobs', vhost: '/', validateOnly: true };
  expect((await api(node, 'POST /api/v1/backlogs/purge', queue)).body).toEqual({
    purged: 2,
    effects: expect.objectContaining({ records: 2, backup: 'yes' }),
  });
  expect(await channel.deleteQueue('jobs')).toEqual({ messageCount: 2 });
  await expect.poll(() => node.storage.topic('jobs'), POLL).toBeUndefined();
  for (const as of ['jobs', 'copy'])
    expect(await run(node, `topic restore jobs --at ${takenAt} --as ${as}`)).toContain(
      'Not restored: the definition of',
    );
  for (const name of ['jobs', 'copy']) expect(await channel.assertQueue(name)).toMatchObject({ messageCount: 2 });
  expect(`${(await channel.get('jobs')).content}`).toBe('a');
});

test.each(['jobs', 'jobs:high'])(
  'a purge of %s says what goes, and the command that it names brings the messages back',
  async (name) => {
    const site = await Site.open(['snapshots.dir=./snapshots', 'brokers.amqp.port=0']);
    const node = await site.start();
    const connection = await amqp.connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
    onTestFinished(() => connection.close());
    const channel = await connection.createConfirmChannel();
    await channel.assertQueue(name);
    const send = async (count) => {
      for (let sent = 0; sent < count; sent++) channel.sendToQueue(name, Buffer.alloc(10_000), { persistent: true });
      await channel.waitForConfirms();
    };
    const purge = async (validateOnly) =>
      (await api(node, 'POST /api/v1/backlogs/purge', { kind: 'amqp', name, validateOnly })).body.effects;
    expect(await purge(true)).toMatchObject({ records: 0, bytes: 0 });
    await send(10);
    for (let taken = 0; taken < 6; taken++) await channel.get(name, { noAck: true });
    expect(await purge(true)).toMatchObject({ records: 4, bytes: expect.closeTo(40_000, -4), backup: 'no' });
    await site.create(node);
    expect(await purge(true)).toMatchObject({ records: 4, backup: 'yes' });
    await send(1);
    const { lines, ...done } = await purge(false);
    expect(done).toMatchObject({ records: 5, bytes: expect.closeTo(50_000, -4), backup: 'partly' });
    const report = await run(node, /all but the newest 1 record: robust-server (.*)/.exec(lines.at(-1))[1]);
    expect(
      (await channel.assertQueue(/until the queue (\S+) is declared/.exec(report)[1])).messageCount,
    ).toBeGreaterThanOrEqual(4);
  },
);

test('the list of deleted topics counts the records that a restore brings back after an erasure', () =>
  withStore(async (store) => {
    const { node } = await backedUp(inBucket(store), '--engine lake', async (node) => {
      await run(node, 'topic create disk');
      await append(node, 'disk', ['a', 'b']);
      await node.storage.shard(node.storage.topic('orders'), 0).log.rollNow();
      await new Promise((resolve) => setTimeout(resolve, 6000));
    });
    const listed = async (name) =>
      (await api(node, 'GET /api/v1/deleted-topics')).body.topics.find((one) => one.name === name);
    await run(node, 'topic delete orders');
    expect(await listed('orders')).toMatchObject({ records: 3, goneRecords: 0 });
    await expect.poll(() => run(node, 'status'), POLL).toContain('stores keep');
    expect(await listed('orders')).toMatchObject({ records: 3, goneRecords: 0 });
    // not `eraseOrders`, whose copies would take the topic off the list
    expect((await command(['topic', 'delete', 'orders', '--erase'], { node })).error).toMatch(/^$|ERASURE_INCOMPLETE/);
    expect((await command(['topic', 'delete', 'disk', '--erase'], { node })).error).toContain('ERASURE_INCOMPLETE');
    expect(await listed('orders')).toMatchObject({ records: 0, goneRecords: 3 });
    expect(await listed('disk')).toMatchObject({ records: 2, goneRecords: 0 });
    for (const name of ['orders', 'disk']) await run(node, `topic restore ${name}`);
    expect([await recordsOf(node, 'orders'), await recordsOf(node, 'disk')]).toEqual([[], ['0 a', '1 b']]);
  }));

test('an erasure names a deleted dead-letter topic whose records its bucket keeps for snapshots', () =>
  withStore(async (store) => {
    const site = await Site.open(inBucket(store));
    const node = await site.start();
    await run(node, 'topic create failed --engine lake');
    await run(node, 'topic create orders --dead-letter-topic failed');
    const headers = [{ key: 'robust.dead.topic', value: Buffer.from('orders') }];
    const letters = node.storage.shard(node.storage.topic('failed'), 0);
    await letters.append([encodeBatch([{ timestamp: Date.now(), key: null, value: Buffer.from('a'), headers }])]);
    await letters.log.rollNow();
    await expect.poll(() => knownRetentions(node.meta, letters.topic.id, Date.now()), POLL).not.toEqual([]);
    await nextSnapshot(node);
    await run(node, 'topic delete failed');
    await expect.poll(() => run(node, 'status'), POLL).toContain('stores keep');
    const erase = async (name) => (await command(['topic', 'delete', name, '--erase'], { node })).error;
    expect(await erase('orders')).toMatch(/ERASURE_INCOMPLETE.*stores keep of the dead-letter topic failed/);
    await erase('failed');
    expect(await erase('orders')).not.toContain('stores keep');
  }));

test('a name that is being restored exists for those who create it, and is missing for those who use it', async () => {
  const rocketmq = ['enabled=true', 'port=0', 'remoting.port=0'];
  const site = await Site.open(['brokers.amqp.port=0', ...rocketmq.map((set) => `brokers.rocketmq.${set}`)]);
  const node = await site.start();
  await node.meta.commit({ id: 'a restore', puts: [{ key: restoringKey('orders'), value: new Uint8Array(0) }] });
  expect((await command(['topic', 'create', 'orders'], { node })).error).toMatch(/TOPIC_EXISTS/);
  const { status, body } = await api(node, 'POST /api/v1/topics', { name: 'orders' });
  expect([status, JSON.stringify(body)]).toEqual([409, expect.stringContaining('is being restored')]);
  const kafka = await connectKafka({ kafka: portOf(node, 'kafka') });
  onTestFinished(() => kafka.close());
  const topics = [{ name: 'orders', numPartitions: 1, replicationFactor: -1 }];
  expect((await kafka.call('CreateTopics', { topics, timeoutMs: 5000 }, { tolerated: [36] })).topics).toMatchObject([
    { errorCode: 36, errorMessage: expect.stringContaining('is being restored') },
  ]);
  await expect(node.storage.ensureTopic('orders')).rejects.toMatchObject({ code: 'TOPIC_UNKNOWN' });
  const connection = await amqp.connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
  onTestFinished(() => connection.close());
  const channel = (await connection.createChannel()).on('error', () => {});
  await expect(channel.assertQueue('orders')).rejects.toThrow(/405.*is being restored/);
  const wire = new RemotingWire(portOf(node, 'rocketmq-remoting'));
  onTestFinished(() => wire.close());
  expect(
    await wire.ask(Request.UPDATE_AND_CREATE_TOPIC, { topic: 'orders', readQueueNums: 1, writeQueueNums: 1 }),
  ).toMatchObject({
    code: Status.SERVICE_NOT_AVAILABLE,
    remark: expect.stringContaining('is being restored'),
  });
});

test('a longer retention deletes nothing, even if the records are about to expire', async () => {
  const node = await (await Site.open([])).start();
  await run(node, 'topic create orders --retention 40s');
  await append(node, 'orders', ['a']);
  expect(await run(node, 'topic alter orders --retention 50s --dry-run')).toContain('No stored record goes now.');
});

test('a restore needs an admin, and is audited', async () => {
  const site = await Site.open([...SETS, 'access.adminPassword=a-secret-word', 'access.anonymous=refused']);
  const node = await site.start('old', [`access.auditFile=${join(site.cwd, 'audit.log')}`]);
  await api(node, 'PUT /api/v1/users/ann', { role: 'write', password: 'a-secret-word' }, 'admin');
  await node.storage.createTopic('orders');
  await append(node, 'orders', ['a']);
  await nextSnapshot(node);
  const statuses = (user) =>
    Promise.all([
      api(node, 'POST /api/v1/topic-restores', { topic: 'orders', as: 'copy' }, user),
      api(node, 'GET /api/v1/deleted-topics', undefined, user),
    ]).then((all) => all.map(({ status }) => status));
  expect([await statuses('ann'), await statuses('admin')]).toEqual([
    [403, 403],
    [202, 200],
  ]);
  await api(
    node,
    'POST /api/v1/rules',
    { effect: 'allow', user: 'ann', operations: ['delete'], resource: 'topic', name: 'orders' },
    'admin',
  );
  const remove = async (query) => (await api(node, `DELETE /api/v1/topics/orders${query}`, undefined, 'ann')).status;
  expect([await remove('?erase=true'), await remove('')]).toEqual([403, 204]);
  expect((await api(node, 'GET /api/v1/topic-restores/copy', undefined, 'ann')).status).toBe(403);
  await expect.poll(() => readFile(join(site.cwd, 'audit.log'), 'utf8'), POLL).toMatch(/"admin".*topic-restores/);
});

test.each([
  ['nothing', 'no snapshot has the topic nothing'],
  ['orders', '--as orders-restored'],
  ['orders other --as copy', '--as needs exactly one topic'],
  ['orders --as a/b', 'TOPIC_INVALID'],
  ['orders --as __groups', 'TOPIC_INVALID'],
  ['__groups --as groups', 'brokers keep their state'],
  ['orders --as copy --at teatime', "at can't be"],
  ['orders --as copy --at 2001-01-01T00:00Z', 'no snapshot up to 2001'],
])('topic restore %s is refused', async (words, message) => {
  const { node } = await backedUp();
  const { code, error } = await command(['topic', 'restore', ...words.split(' ')], { node });
  expect([code > 0, error]).toEqual([true, expect.stringContaining(message)]);
});

test('snapshot verify --latest reads the newest snapshot, and a restore says to restart Kafka clients', async () => {
  const { site, node } = await backedUp();
  await node.stop();
  expect((await site.run('verify', '--latest')).out).toContain((await site.names()).at(-1));
  expect((await site.run('verify')).error).toContain('needs NAME or --latest');
  const { out } = await site.run('restore', '--latest', '--old-cluster-is-gone', '--data', 'new');
  expect(out).toContain('Restart Kafka clients');
});

test('a copy of the backup restores under another instance name', () =>
  withStore(async (store) => {
    const named = (name) => [
      `engines.${name}=${JSON.stringify({ ...connectionTo(store), bucket: 'archive' })}`,
      `snapshots.engine=${name}`,
    ];
    const { node } = await backedUp([...named('backup'), 'snapshots.every=1s']);
    await node.stop();
    const site = await Site.open(named('offsite'));
    const result = await site.run('restore', '--latest', '--old-cluster-is-gone', '--data', 'new');
    expect(result).toMatchObject({ code: 0, error: '' });
    expect(await recordsOf(await site.start('new'), 'orders')).toEqual(RECORDS);
  }));

test('a return to the built-in retention is undone although a sleeping reader is owed only some records', async () => {
  const site = await Site.open(SETS);
  const clock = leapingClock();
  clock.leap(-9 * DAY);
  site.clock = clock;
  const node = await site.start();
  await run(node, 'topic create orders --retention 30d');
  await append(node, 'orders', ['a', 'b', 'c']);
  const wants = ({ offset }) => (offset === 0 ? 'device' : undefined);
  const claim = { topicId: node.storage.topic('orders').id, shard: 0, reader: 'device', from: 0, wants };
  const claims = vi.fn(async () => [claim]);
  servicesOf(node.storage).readers.register('test', { claims });
  clock.leap(9 * DAY);
  await nextSnapshot(node);
  await node.storage.alterTopic('orders', { retention: { ms: null } });
  await expect.poll(() => claims.mock.calls.length, POLL).toBeGreaterThan(2);
  await run(node, 'topic restore orders');
  expect([await recordsOf(node, 'orders'), node.storage.topic('orders').settings.retention.ms]).toEqual([
    RECORDS,
    30 * DAY,
  ]);
});
