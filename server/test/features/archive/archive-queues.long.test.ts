import { join } from 'node:path';
import { Queues } from '@robustmq/broker-common/internal/queue';
import { encodeBatch, systemClock } from '@robustmq/core';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { expect, onTestFinished, test, vi } from 'vitest';
import { CODES, RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { command, portOf } from '../../support/node-fixture.ts';
import { append, recordsOf, Site, shardOf } from '../snapshots/site.ts';

const DIRECTORY_ENGINE = join(import.meta.dirname, '../../../../core/test/archive/directory-engine.ts');
const SETS = [
  'storage.maintenanceIntervalMs=20',
  'storage.manifestIntervalMs=20',
  'brokers.amqp.port=0',
  'topics=[{ match: jobs, archive: { to: lake, after: 1ms, keepLocal: 0 } }]',
];
const HAS_SUBSCRIPTION = 4;
const POLL_OPTIONS = { timeout: 20_000 };

/**
 * Archives two messages in the topic `jobs`, which `prepare` creates, and restores them without the node's disk.
 * `bySnapshot` uses a snapshot from before `prepare`, and after `beforeCut`.
 */
async function restoredAfter(prepare, { bySnapshot = false, sets = [], beforeCut = async (_old) => {} } = {}) {
  const site = await Site.open([...SETS, ...sets, ...(bySnapshot ? ['snapshots.dir=./snapshots'] : [])]);
  const lake = `engines.lake=${JSON.stringify({ use: DIRECTORY_ENGINE, path: join(site.cwd, 'lake') })}`;
  const archive = (line) => command(['archive', ...line.split(' '), '--engine', 'lake', '--set', lake], site);
  const old = await site.start('old', [lake]);
  await beforeCut(old);
  if (bySnapshot) await site.create(old);
  await prepare(old);
  await append(old, 'jobs', ['a', 'b']);
  await expect.poll(async () => (await archive('cat jobs')).out, POLL_OPTIONS).toMatch(/^(history\n)?a\nb\n$/);
  await old.stop();
  const { out, error } = await (bySnapshot
    ? site.run('restore', '--latest', '--data', 'new', '--old-cluster-is-gone', '--set', lake)
    : archive('restore --data new --old-cluster-is-gone'));
  expect(error).toBe('');
  return { out, start: (...sets) => site.start('new', [lake, ...sets]) };
}

async function withQueue(node, use = async (_channel) => {}) {
  const connection = await amqp.connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
  try {
    const channel = await connection.createChannel();
    await channel.assertQueue('jobs');
    await use(channel);
  } finally {
    await connection.close();
  }
}

/** Appends `last`, and consumes the queue up to it. */
async function drain(node, last) {
  const bodies: string[] = [];
  await withQueue(node, async (channel) => {
    await append(node, 'jobs', [last]);
    await channel.consume('jobs', ({ content }) => bodies.push(String(content)), { noAck: true });
    await expect.poll(() => bodies, POLL_OPTIONS).toContain(last);
  });
  return bodies;
}

test('a redeclared AMQP queue delivers its restored messages once, and owns its topic again', async () => {
  const { out, start } = await restoredAfter(withQueue);
  const first = await start();
  expect(await drain(first, 'c')).toEqual(['a', 'b', 'c']);
  expect(out).toMatch(/jobs +the AMQP queue 'jobs'/);
  await first.stop();
  const node = await start();
  expect(await drain(node, 'd')).toEqual(['d']);
  await withQueue(node, (channel) => channel.deleteQueue('jobs'));
  await expect.poll(() => node.storage.topic('jobs'), POLL_OPTIONS).toBeUndefined();
});

test("a queue on an existing topic gets its restored messages despite the topic's retention", async () => {
  const { start } = await restoredAfter(async (old) => {
    await old.storage.createTopic('jobs', { overrides: { retention: { ms: 1 } } });
    await withQueue(old);
  });
  const node = await start();
  expect(await drain(node, 'c')).toEqual(['a', 'b', 'c']);
  await withQueue(node, (channel) => channel.deleteQueue('jobs'));
  expect(await drain(node, 'd')).toEqual(['d']);
  expect(node.storage.topic('jobs').settings.retention.ms).toBe(1);
});

test('a new AMQP queue starts at the end of a restored topic that had no queue', async () => {
  const { start } = await restoredAfter((old) => old.storage.createTopic('jobs'));
  expect(await drain(await start(), 'c')).toEqual(['c']);
});

test('a RocketMQ group starts at the restored messages, and pulls across the skipped offsets', async () => {
  const { start } = await restoredAfter((old) => old.storage.createTopic('jobs'));
  const node = await start('brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0');
  const wire = new RemotingWire(portOf(node, 'rocketmq-remoting'));
  onTestFinished(() => wire.close());
  await append(node, 'jobs', ['later']);
  const queue = { topic: 'jobs', queueId: 0, consumerGroup: 'g' };
  expect((await wire.must(CODES.queryOffset, queue)).extFields).toEqual({ offset: '0' });
  const pull = { ...queue, queueOffset: 2, maxMsgNums: 32, sysFlag: HAS_SUBSCRIPTION, subscription: '*' };
  expect(Buffer.from((await wire.must(CODES.pull, pull)).body).toString()).toContain('later');
});

test('a RocketMQ group starts at the restored messages of a trimmed queue, unless it asks for a time', async () => {
  const { start } = await restoredAfter(async (old) => {
    await old.storage.createTopic('jobs');
    await append(old, 'jobs', ['trimmed']);
    await shardOf(old, 'jobs').trim(1);
  });
  const node = await start('brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0');
  const wire = new RemotingWire(portOf(node, 'rocketmq-remoting'));
  onTestFinished(() => wire.close());
  const queue = { topic: 'jobs', queueId: 0, consumerGroup: 'g' };
  expect((await wire.must(CODES.queryOffset, queue)).extFields).toEqual({ offset: '1' });
  const consumerDataSet = [{ groupName: 'g', consumeFromWhere: 'CONSUME_FROM_TIMESTAMP', subscriptionDataSet: [] }];
  await wire.must(CODES.heartbeat, {}, JSON.stringify({ clientID: 'c', consumerDataSet }));
  await expect(wire.must(CODES.queryOffset, queue)).rejects.toThrow('no offset');
});

/** Receives as a share consumer does. An HTTP queue starts at the earliest record in any topic. */
async function receive(node, queue, maxWaitMs = 0) {
  const shards = node.storage.shards(node.storage.topic('jobs'));
  const options = { consumer: 'c', max: 10, maxBytes: 100_000, maxWaitMs };
  const { received } = await Queues.of(node.storage).receive(queue, shards, options);
  return received.flatMap(({ messages }) => messages.map(({ record }) => `${Buffer.from(record.value)}`));
}

/** Starts the queue, appends its name, and returns what it receives before that. */
async function backlogOf(node, queue) {
  const values = await receive(node, queue);
  await append(node, 'jobs', [queue]);
  while (!values.includes(queue)) values.push(...(await receive(node, queue, 1000)));
  return values.slice(0, -1);
}

test('a queue without a start of its own reads a restored shard from the beginning, until that is trimmed', async () => {
  const { start } = await restoredAfter((old) => old.storage.createTopic('jobs', { overrides: { shards: 2 } }));
  const first = await start();
  await append(first, 'jobs', ['c']);
  await first.stop();
  const node = await start();
  expect(await backlogOf(node, 'default')).toEqual(['a', 'b', 'c']);
  await command(['queue', 'set', 'chosen', '--from', 'latest'], { node });
  expect(await backlogOf(node, 'chosen')).toEqual([]);
  const shard = shardOf(node, 'jobs');
  await shard.trim((await shard.offsets()).committed - 1);
  expect(await backlogOf(node, 'later')).toEqual([]);
  // nothing was restored in this shard, but its producers may return before its consumers
  await append(node, 'jobs', ['early'], 1);
  expect(await receive(node, 'last', 20_000)).toEqual(['early']);
});

test('a queue reads the restored records of a topic that is newer than the snapshot', async () => {
  const { start } = await restoredAfter((old) => old.storage.createTopic('jobs'), { bySnapshot: true });
  expect(await backlogOf(await start(), 'default')).toEqual(['a', 'b']);
});

test('an AMQP queue that is newer than the snapshot delivers its restored messages', async () => {
  const { start, out } = await restoredAfter(withQueue, { bySnapshot: true });
  expect(out).toMatch(/lacks their access rules: jobs$/m);
  expect(await drain(await start(), 'c')).toEqual(['a', 'b', 'c']);
});

const OLDER_TOPIC = {
  bySnapshot: true,
  async beforeCut(old) {
    await old.storage.createTopic('jobs');
    await append(old, 'jobs', ['trimmed', 'history']);
    await shardOf(old, 'jobs').trim(1);
  },
};

test('an AMQP queue from after the cut starts at the cut of an older topic, and its successor at the end', async () => {
  const node = await (await restoredAfter(withQueue, OLDER_TOPIC)).start();
  expect(await drain(node, 'c')).toEqual(['a', 'b', 'c']);
  await withQueue(node, (channel) => channel.deleteQueue('jobs'));
  expect(await drain(node, 'd')).toEqual(['d']);
});

test('a queue and a RocketMQ group from after the cut start at the cut of an older topic', async () => {
  const { start } = await restoredAfter((old) => receive(old, 'default'), OLDER_TOPIC);
  const node = await start('brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0');
  const wire = new RemotingWire(portOf(node, 'rocketmq-remoting'));
  onTestFinished(() => wire.close());
  expect.soft(await backlogOf(node, 'default')).toEqual(['a', 'b']);
  const queue = { topic: 'jobs', queueId: 0, consumerGroup: 'g' };
  expect((await wire.must(CODES.queryOffset, queue)).extFields).toEqual({ offset: '2' });
});

test('an AMQP queue from before the cut keeps its position in an older topic', async () => {
  const beforeCut = async (old) => {
    await old.storage.createTopic('jobs');
    await withQueue(old);
    await append(old, 'jobs', ['history']);
  };
  const { start } = await restoredAfter(() => {}, { bySnapshot: true, beforeCut });
  expect(await drain(await start(), 'c')).toEqual(['history', 'a', 'b', 'c']);
});

test("a queue that was deleted after the cut does not apply its TTL to its successor's messages", async () => {
  const onChannel = async (node, use) => {
    const connection = await amqp.connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
    await use(await connection.createChannel()).finally(() => connection.close());
  };
  const { start } = await restoredAfter(
    (old) => onChannel(old, (channel) => channel.deleteQueue('jobs').then(() => channel.assertQueue('jobs'))),
    {
      bySnapshot: true,
      beforeCut: (old) => onChannel(old, (channel) => channel.assertQueue('jobs', { messageTtl: 1 })),
    },
  );
  const node = await start();
  expect(await drain(node, 'c')).toEqual(['a', 'b', 'c']);
  await withQueue(node, (channel) => channel.deleteQueue('jobs'));
  await expect.poll(() => node.storage.topic('jobs'), POLL_OPTIONS).toBeUndefined();
});

test('a restored later.topic schedules new messages, and none of its old ones', async () => {
  const schedule = (node, value) => {
    const headers = Object.entries({ 'robust.to': 'due', 'robust.delay': '1ms' }).map(([key, text]) => ({
      key,
      value: Buffer.from(text),
    }));
    return shardOf(node, 'jobs').append([
      encodeBatch([{ key: null, value: Buffer.from(value), headers, timestamp: Date.now() }]),
    ]);
  };
  const { start } = await restoredAfter((old) => old.storage.createTopic('jobs').then(() => schedule(old, 'history')));
  const before = await start();
  await before.storage.createTopic('due');
  await before.stop();
  const node = await start('later.topic=jobs');
  await expect.poll(() => node.storage.topic('jobs').annotations, POLL_OPTIONS).toHaveProperty(['later.intake']);
  await schedule(node, 'new');
  await expect.poll(() => recordsOf(node, 'due'), POLL_OPTIONS).toEqual([expect.stringMatching(/new$/)]);
});

test.each([
  ['an archive', {}],
  ['a snapshot', { bySnapshot: true, beforeCut: (old) => old.storage.createTopic('jobs') }],
])('a first retained MQTT message is served after a restore from %s', async (_, options) => {
  const connect = async (node) => {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`, { reconnectPeriod: 0 });
    onTestFinished(() => client.endAsync(true));
    return client;
  };
  const publish = async (old) => (await connect(old)).publishAsync('state', 'history', { qos: 1, retain: true });
  const { start } = await restoredAfter(publish, { ...options, sets: ['brokers.mqtt.catchAll=jobs'] });
  const client = await connect(await start());
  const values = [];
  await client.on('message', (_topic, value) => values.push(String(value))).subscribeAsync('state');
  await expect.poll(() => values, POLL_OPTIONS).toEqual(['history']);
});

test('an instance without records can be removed between two takeovers', async () => {
  const site = await Site.open([...SETS, 'snapshots.dir=./snapshots']);
  const [lake, idle, retired] = ['lake', 'idle', 'retired'].map(
    (name) => `engines.${name}=${JSON.stringify({ use: DIRECTORY_ENGINE, path: join(site.cwd, name) })}`,
  );
  const takeOver = async (from, to, sets) => {
    const node = await site.start(from, sets);
    await site.create(node);
    await node.stop();
    return site.run(
      'restore',
      '--latest',
      '--data',
      to,
      '--old-cluster-is-gone',
      ...sets.flatMap((one) => ['--set', one]),
    );
  };
  expect(await takeOver('old', 'new', [lake, idle, retired])).toMatchObject({ code: 0 });
  await (await site.start('new', [lake, idle, retired])).stop();
  const wall = vi.spyOn(systemClock, 'wall').mockImplementation(() => Date.now() + 10_000);
  onTestFinished(() => wall.mockRestore());
  expect(await takeOver('new', 'newest', [lake, idle])).toMatchObject({ code: 0, error: '' });
});
