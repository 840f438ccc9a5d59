/** A restore skips offsets, and nothing may take them for records. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeBatch, systemClock } from '@robustmq/core';
import amqp from 'amqplib';
import { expect, onTestFinished, test, vi } from 'vitest';
import { connectKafka } from '../../../../test/clients/access/kafka-client.ts';
import { messagesOf, RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { channelOn, http, PASSWORD } from '../../protocols/amqp/clients.ts';
import { command, portOf, urlOf } from '../../support/node-fixture.ts';
import { append, recordsOf, Site, shardOf } from './site.ts';

const SETS = ['snapshots.dir=./snapshots', 'brokers.amqp.port=0', 'access.anonymous=admin'];
const QUERY_MESSAGE = 12;
const DAY_MS = 86_400_000;

/** Restores the topic `jobs` with two records. The snapshot is old, which makes the gap large. */
async function restored(
  create = (old) => old.storage.createTopic('jobs'),
  sets: string[] = [],
  afterCut = async (_old) => {},
) {
  const site = await Site.open([...SETS, ...sets]);
  const old = await site.start();
  await create(old);
  await append(old, 'jobs', ['a', 'b']);
  await site.create(old);
  await afterCut(old);
  await old.stop();
  const wall = vi.spyOn(systemClock, 'wall').mockReturnValue(Date.now() + DAY_MS);
  const result = await site.run('restore', '--latest', '--data', 'new').finally(() => wall.mockRestore());
  expect(result).toMatchObject({ code: 0, error: '' });
  return site.start('new');
}

async function withChannel(node, use) {
  const connection = await amqp.connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
  await use(await connection.createChannel()).finally(() => connection.close());
}

test("a Kafka consumer's quota is not charged for skipped offsets", async () => {
  const node = await restored();
  expect(await command(['quota', 'set', '--user', '*', '--messages-out', '1000'], { node })).toMatchObject({
    error: '',
  });
  const client = await connectKafka({ kafka: portOf(node, 'kafka') });
  onTestFinished(() => client.close());
  const topics = [{ topic: 'jobs', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20 }] }];
  expect(await client.call('Fetch', { replicaId: -1, topics }, { version: 11 })).toMatchObject({ throttleTimeMs: 0 });
});

test('an AMQP stream counts only its messages, and finds the last one', async () => {
  const declare = (channel) => channel.assertQueue('jobs', { arguments: { 'x-queue-type': 'stream' } });
  await withChannel(await restored((old) => withChannel(old, declare)), async (channel) => {
    expect(await declare(channel)).toMatchObject({ messageCount: 2 });
    const bodies: string[] = [];
    await channel.prefetch(10);
    await channel.consume('jobs', ({ content }) => bodies.push(`${content}`), {
      arguments: { 'x-stream-offset': 'last' },
    });
    await expect.poll(() => bodies).toEqual(['b']);
  });
});

test('a RocketMQ lookup finds a message before the skipped offsets', async () => {
  const node = await restored(undefined, ['brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0']);
  await append(node, 'jobs', ['a=new']);
  const wire = new RemotingWire(portOf(node, 'rocketmq-remoting'));
  onTestFinished(() => wire.close());
  const found = await wire.must(QUERY_MESSAGE, { topic: 'jobs', key: 'a', maxNum: 10 });
  expect(messagesOf(found.body).map(({ body }) => body)).toEqual(['a=new', 'a']);
});

test("a topic's layout does not show skipped offsets as lost", async () => {
  const response = await fetch(`${urlOf(await restored())}/api/v1/topics/jobs/layout`);
  expect(await response.json()).toMatchObject({ lostOffsets: 0 });
});

test('a delayed message never gets the id of one that was scheduled after the cut', async () => {
  const schedule = async (node, value, delay) => {
    const body = JSON.stringify({ delay, records: [{ key: 'key', value }] });
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    return (await (await fetch(`${urlOf(node)}/api/v1/topics/jobs/later`, request)).json()).scheduled[0].id;
  };
  let lost = '';
  const create = (old) => old.storage.createTopic('jobs').then(() => schedule(old, 'saved', '1h'));
  const node = await restored(create, [], async (old) => {
    lost = await schedule(old, 'lost', '1h');
  });
  const cancel = async (id) =>
    (await fetch(`${urlOf(node)}/api/v1/topics/jobs/later/${id}`, { method: 'DELETE' })).status;
  const id = await schedule(node, 'cancelled', '1h');
  expect([await cancel(lost), await cancel(id)]).toEqual([404, 204]);
  await schedule(node, 'due', '1s');
  await expect.poll(async () => (await recordsOf(node, 'jobs')).at(-1)).toMatch(/due$/);
});

test('a queue on a topic that never had a record still needs no alter-configs', async () => {
  const node = await restored((old) => Promise.all(['jobs', 'idle'].map((name) => old.storage.createTopic(name))));
  await http(node, 'PUT v1/users/app', { role: 'write', password: PASSWORD });
  const app = await channelOn(node, { user: 'app' });
  await app.assertQueue('idle');
  await expect(app.assertQueue('jobs')).rejects.toThrow('needs alter-configs');
});

test("an AMQP queue's publish rate leaves out the skipped offsets", async () => {
  const node = await restored(async (old) => {
    await withChannel(old, (channel) => channel.assertQueue('jobs'));
    // stays within the rate's window, however long the restore takes
    const record = { timestamp: Date.now() + 600_000, key: null, value: Buffer.from('recent') };
    await shardOf(old, 'jobs').append([encodeBatch([record])]);
  });
  const { json } = await http(node, 'GET queues/%2F/jobs');
  expect(json.message_stats.publish_details.rate).toBe(3 / 5);
});

test('the gap covers the offsets that a topic in memory has skipped after a crash', async () => {
  const site = await Site.open([...SETS, 'engines.fast={use: memory}']);
  const first = await site.start();
  await first.storage.createTopic('jobs', { overrides: { engine: 'fast' } });
  await append(first, 'jobs', ['a']);
  await site.create(first, 'first');
  // the files as a crash leaves them
  await cp(join(site.cwd, 'old'), join(site.cwd, 'crashed'), { recursive: true });
  await first.stop();
  const second = await site.start('crashed');
  await append(second, 'jobs', ['b']);
  const { committed } = await shardOf(second, 'jobs').offsets();
  expect(committed).toBeGreaterThan(2 ** 20);
  await second.stop();
  expect((await shardOf(await site.restored('first'), 'jobs').offsets()).committed).toBeGreaterThan(committed);
});

test('topic describe shows the gap as a gap', async () => {
  const { out } = await command(['topic', 'describe', 'jobs'], { node: await restored() });
  expect(out).toMatch(/^0 +2 +\d{7} +GAP /m);
  expect(out).not.toContain('LOST');
});

test("a Kafka group's position at the start of the gap, or inside it, is reported as the gap's end", async () => {
  const node = await restored();
  const { committed: end } = await shardOf(node, 'jobs').offsets();
  await append(node, 'jobs', ['new']);
  const client = await connectKafka({ kafka: portOf(node, 'kafka') });
  onTestFinished(() => client.close());
  const reported = async (committedOffset) => {
    const partitions = [{ partitionIndex: 0, committedOffset, committedLeaderEpoch: 1, committedMetadata: 'kept' }];
    const commit = { groupId: 'g', generationId: -1, memberId: '', topics: [{ name: 'jobs', partitions }] };
    await expect
      .poll(async () => (await client.call('OffsetCommit', commit, { version: 7 })).topics[0].partitions[0].errorCode)
      .toBe(0);
    const { topics } = await client.call('OffsetFetch', { groupId: 'g', topics: null }, { version: 5 });
    const [found] = topics[0].partitions;
    return [found.committedOffset, found.committedLeaderEpoch, found.metadata];
  };
  expect(await reported(1)).toEqual([1, 1, 'kept']);
  for (const offset of [2, 7, end - 1]) expect(await reported(offset)).toEqual([end, -1, 'kept']);
  expect(await reported(end + 1)).toEqual([end + 1, 1, 'kept']);
});

test('a transaction that is open before the gap stays hidden while nothing has been written', async () => {
  const node = await restored(async (old) => {
    await old.storage.createTopic('jobs');
    const producer = { id: 7, epoch: 0, sequence: 0 };
    const record = { timestamp: 1, key: null, value: Buffer.from('open') };
    await shardOf(old, 'jobs').append([encodeBatch([record], { producer, transactional: true })]);
  });
  expect(await shardOf(node, 'jobs').offsets()).toMatchObject({ lastStable: 0 });
});

test('a compacted topic ends at its last record for Kafka, until a new one follows the gap', async () => {
  const node = await restored((old) => old.storage.createTopic('jobs', { overrides: { cleanup: 'compact' } }));
  const { committed } = await shardOf(node, 'jobs').offsets();
  const client = await connectKafka({ kafka: portOf(node, 'kafka') });
  onTestFinished(() => client.close());
  const ask = async (api, request, partition, version) => {
    const topics = partition ? [{ name: 'jobs', partitions: [{ partitionIndex: 0, ...partition }] }] : null;
    return (await client.call(api, { ...request, topics }, { version })).topics[0].partitions[0];
  };
  const group = { groupId: 'g', generationId: -1, memberId: '' };
  await expect.poll(() => ask('OffsetCommit', group, { committedOffset: 7 }, 7)).toMatchObject({ errorCode: 0 });
  const positionAndEnd = async () => [
    (await ask('OffsetFetch', group, undefined, 5)).committedOffset,
    (await ask('ListOffsets', { replicaId: -1 }, { timestamp: -1 }, 4)).offset,
  ];
  expect(await positionAndEnd()).toEqual([2, 2]);
  await append(node, 'jobs', ['new']);
  expect(await positionAndEnd()).toEqual([committed, committed + 1]);
});
