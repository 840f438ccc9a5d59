/** A work queue frees a record, and its topic, only when the topic's other readers have it too. */
import { MemoryMeta } from '@robustmq/core/testing';
import { describe, expect, test } from 'vitest';
import { CODES } from '../../../../test/support/remoting-wire.ts';
import { channelOn, drainQueue, http, POLL_OPTIONS, send } from '../../protocols/amqp/clients.ts';
import { run, withNodes } from '../../support/engine-nodes.ts';
import { withNode } from '../../support/node-fixture.ts';
import { afterTrimming, connectMqtt, kafkaOn, SESSION, withRocket } from './start-order/clients.ts';

const SETS = [
  'brokers.amqp.port=0',
  'brokers.amqp.keepAcknowledgedMs=0',
  'brokers.rocketmq.port=0',
  'brokers.rocketmq.remoting.port=0',
  'brokers.kafka.groupInitialRebalanceDelayMs=0',
];

const startOf = async ({ storage }) => (await storage.shard(storage.topic('jobs'), 0).offsets()).logStart;
const eventually = (get) => expect.poll(get, POLL_OPTIONS);

/** Each moves a reader of `jobs` to an offset. */
const READERS = {
  async 'a Kafka group'(node, offset) {
    const admin = kafkaOn({ node }).admin();
    await admin.connect();
    await admin.setOffsets({ groupId: 'g', topic: 'jobs', partitions: [{ partition: 0, offset: `${offset}` }] });
    await admin.disconnect();
  },
  'a RocketMQ group': (node, commitOffset) =>
    withRocket({ node }, (wire) =>
      wire.must(CODES.commitOffset, { consumerGroup: 'g', topic: 'jobs', queueId: 0, commitOffset }),
    ),
};
const moveGroup = READERS['a Kafka group'];

async function withJobs(node, options) {
  const channel = await channelOn(node);
  await channel.assertQueue('jobs', options);
  return channel;
}

async function fill(channel) {
  for (const text of 'abc') await send(channel, '', 'jobs', text);
}

describe.each(Object.entries(READERS))('with %s', (_, move) => {
  test.each([
    ['acknowledged', (channel) => drainQueue(channel, 'jobs')],
    ['purged', (channel) => channel.purgeQueue('jobs')],
  ])('%s messages are freed as that reader advances', (_, finish) =>
    withNode({ sets: SETS }, async (node) => {
      const channel = await withJobs(node);
      await move(node, 0);
      await fill(channel);
      await finish(channel);
      await afterTrimming({ node });
      expect(await startOf(node)).toBe(0);
      for (const offset of [2, 3]) {
        await move(node, offset);
        await eventually(() => startOf(node)).toBe(offset);
      }
    }),
  );

  test("a deleted queue's topic stays until that reader has finished, also across a restart", () =>
    withNodes(undefined, async ({ start }) => {
      const before = await start(1, ...SETS);
      const channel = await withJobs(before);
      await move(before, 0);
      await fill(channel);
      await channel.deleteQueue('jobs');
      await before.stop();
      const node = await start(1, ...SETS);
      await afterTrimming({ node });
      expect(await run(node, 'sub jobs --from start --count 3')).toBe('a\nb\nc\n');
      await move(node, 3);
      await eventually(() => node.storage.topic('jobs')).toBeUndefined();
    }));
});

test('a Kafka consumer that has joined and committed nothing is waited for until it leaves', () =>
  withNode({ sets: SETS }, async (node) => {
    const channel = await withJobs(node);
    const consumer = kafkaOn({ node }).consumer({ groupId: 'g', maxWaitTimeInMs: 50 });
    await consumer.subscribe({ topic: 'jobs' });
    await consumer.run({ autoCommit: false, eachMessage: async () => {} });
    try {
      await fill(channel);
      await drainQueue(channel, 'jobs');
      await afterTrimming({ node });
      expect(await startOf(node)).toBe(0);
    } finally {
      await consumer.disconnect();
    }
    await eventually(() => startOf(node)).toBe(3);
  }));

test('an HTTP queue gets the jobs of a queue that has expired, and the topic then goes', () =>
  withNode({ sets: SETS }, async (node) => {
    const receive = async () =>
      (await http(node, 'POST v1/queues/audit/receive', { topic: 'jobs', max: 10, waitMs: 100 })).json.messages;
    const channel = await withJobs(node);
    await receive();
    await fill(channel);
    await http(node, 'PUT policies/%2F/expiry', { pattern: 'jobs', definition: { expires: 1 } });
    await eventually(async () => (await http(node, 'GET queues/%2F/jobs')).status).toBe(404);
    await afterTrimming({ node });
    const receipts = (await receive()).map(({ receipt }) => receipt);
    expect(receipts).toHaveLength(3);
    await http(node, 'POST v1/queues/audit/settle', { receipts, outcome: 'accept' });
    await eventually(() => node.storage.topic('jobs')).toBeUndefined();
  }));

test('an MQTT session that is away gets the messages that the queue has finished', () =>
  withNode({ sets: SETS }, async (node) => {
    const channel = await withJobs(node);
    // as in the data of a release, where the topic has its MQTT name
    await node.storage.alterTopic('jobs', { annotations: { 'mqtt.leaves-name': null } });
    const away = await connectMqtt({ node }, SESSION);
    await away.subscribeAsync('jobs', { qos: 1 });
    await away.endAsync();
    await fill(channel);
    await drainQueue(channel, 'jobs');
    await afterTrimming({ node });
    const back = await connectMqtt({ node }, SESSION);
    await eventually(() => back.got).toEqual(['a', 'b', 'c']);
    await back.endAsync();
    await eventually(() => startOf(node)).toBe(3);
  }));

test('a queue that is declared again starts empty, and frees the earlier records once they are read', () =>
  withNode({ sets: SETS }, async (node) => {
    const channel = await withJobs(node);
    await moveGroup(node, 0);
    await fill(channel);
    await channel.deleteQueue('jobs');
    expect(await channel.assertQueue('jobs')).toMatchObject({ messageCount: 0 });
    await send(channel, '', 'jobs', 'new');
    await afterTrimming({ node });
    expect(await startOf(node)).toBe(0);
    await moveGroup(node, 4);
    await eventually(() => startOf(node)).toBe(3);
    expect(await drainQueue(channel, 'jobs')).toEqual(['new']);
    await channel.deleteQueue('jobs');
    await eventually(() => node.storage.topic('jobs')).toBeUndefined();
  }));

test("a deleted queue's topic stays if somebody has written to it since", () =>
  withNode({ sets: SETS }, async (node) => {
    const channel = await withJobs(node);
    await moveGroup(node, 0);
    await fill(channel);
    await channel.deleteQueue('jobs');
    await run(node, 'pub jobs d');
    await moveGroup(node, 4);
    await eventually(() => node.storage.topic('jobs').annotations['amqp.leftover']).toBeUndefined();
    expect(await run(node, 'sub jobs --from start --count 4')).toBe('a\nb\nc\nd\n');
  }));

test(
  "the group is still waited for after the loss of the queue's node, and of the group's",
  () =>
    withNodes(new MemoryMeta(), async ({ start }) => {
      const sets = [...SETS, 'engines.journal.use=journal', 'defaults.engine=journal', 'storage.internalShards=3'];
      const nodes = [await start(1, ...sets), await start(2, ...sets), await start(3, ...sets)];
      const channel = await withJobs(nodes[0]);
      await moveGroup(nodes[0], 1);
      await fill(channel);
      await drainQueue(channel, 'jobs');
      await eventually(() => startOf(nodes[0])).toBe(1);
      for (const [at, lost] of nodes.entries()) {
        await lost.stop();
        await afterTrimming({ node: nodes[(at + 1) % 3] });
        expect(await startOf(nodes[(at + 1) % 3])).toBe(1);
        nodes[at] = await start(at + 1, ...sets);
      }
      await (await channelOn(nodes[0])).deleteQueue('jobs');
      const { node: owner } = nodes[0].storage.ownerOf(nodes[0].storage.topic('jobs'), 0);
      await nodes[owner - 1].stop();
      const node = nodes[owner % 3];
      await eventually(() => node.storage.ownerOf(node.storage.topic('jobs'), 0).node).not.toBe(owner);
      expect(await run(node, 'sub jobs --from start --count 2')).toBe('b\nc\n');
      await moveGroup(node, 3);
      await expect.poll(() => node.storage.topic('jobs'), { timeout: 60_000 }).toBeUndefined();
    }),
  240_000,
);

describe.each(['topics=[{ match: "jobs*", engine: memory }]', 'defaults.engine=memory'])('under %s', (setting) => {
  const sets = [...SETS, setting];

  test.each(['the queue', 'another client'])('a durable queue survives a restart, if %s creates its topic', (first) =>
    withNodes(undefined, async ({ start }) => {
      const before = await start(1, ...sets);
      if (first !== 'the queue') await run(before, 'pub jobs earlier');
      await fill(await withJobs(before));
      await before.stop();
      const node = await start(1, ...sets);
      const channel = await channelOn(node);
      expect(await drainQueue(channel, 'jobs')).toEqual(['a', 'b', 'c']);
      await channel.deleteQueue('jobs');
      const engine = () => node.storage.topic('jobs')?.settings.engine;
      await eventually(engine).toBe(first === 'the queue' ? undefined : 'memory');
    }),
  );

  test('a reload leaves a durable queue where it is, and takes one that is not durable', () =>
    withNodes(undefined, async ({ start, config }) => {
      const node = await start(1, ...SETS);
      const channel = await withJobs(node);
      await node.reload(await config(1, ...sets));
      await channel.assertQueue('jobs.transient', { durable: false });
      const engines = () => ['jobs', 'jobs.transient'].map((name) => node.storage.topic(name).settings.engine);
      expect(engines()).toEqual(['local', 'memory']);
      await node.storage.alterTopic('jobs', { engine: 'memory' }, { allowWeakerDurability: true });
      expect(engines()).toEqual(['memory', 'memory']);
    }));
});
