/** Which topics belong to a work queue, and which follow their configuration. */
import { getTopicHold } from '@robustmq/core/internal/settings';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { channelOn, drainQueue, http, PASSWORD, POLL_OPTIONS, send } from '../../../protocols/amqp/clients.ts';
import { run, withNodes } from '../../../support/engine-nodes.ts';
import { portOf, withNode } from '../../../support/node-fixture.ts';
import { afterTrimming, connectMqtt, kafkaOn } from './clients.ts';

const sets = ['brokers.amqp.port=0', 'brokers.amqp.keepAcknowledgedMs=0'];
const MAPPING = 'brokers.mqtt.mappings=[{ match: "sensors/#", topic: sensors, shards: 8 }]';
const THIRTY_DAYS = 30 * 86_400_000;

const stored = async ({ storage }, name) =>
  (await Promise.all(storage.shards(storage.topic(name)).map((shard) => shard.offsets()))).reduce(
    (sum, { logStart, committed }) => sum + committed - logStart,
    0,
  );

/** Gives a queue's topic its MQTT name, as it has in the data of a release. */
const asReleased = ({ storage }, name) => storage.alterTopic(name, { annotations: { 'mqtt.leaves-name': null } });

async function work(channel, queue, options) {
  await channel.assertQueue(queue, options);
  await send(channel, '', queue, 'job');
  expect(await drainQueue(channel, queue)).toEqual(['job']);
}

test('a work queue frees its messages and its topic unless the configuration keeps them', () => {
  const rules = [
    { match: 'fast', segment: { bytes: 2 ** 21 } },
    { match: 'reply.*', retention: { ms: THIRTY_DAYS } },
  ];
  return withNode({ sets: [...sets, 'defaults.shards=2', `topics=${JSON.stringify(rules)}`] }, async (node) => {
    const channel = await channelOn(node);
    const queues = { jobs: {}, fast: {}, 'reply.1': { expires: 3_600_000 }, 'reply.kept': {} };
    for (const [name, options] of Object.entries(queues)) await work(channel, name, options);
    const { settings } = await node.storage.createTopic('by-another-client');
    expect(node.storage.topic('jobs').settings).toEqual({ ...settings, maxMessageBytes: 2 ** 24 });
    await afterTrimming({ node });
    await expect.poll(() => Promise.all(Object.keys(queues).map((name) => stored(node, name)))).toEqual([0, 0, 0, 1]);
    for (const name of Object.keys(queues)) await channel.deleteQueue(name);
    await expect.poll(() => Object.keys(queues).filter((name) => node.storage.topic(name))).toEqual(['reply.kept']);
  });
});

test.each([
  ['the defaults', 'defaults.retention.ms=30d'],
  ['a rule for all topics', 'topics=[{ match: "*", retention: { ms: 30d } }]'],
])("a retention in %s keeps a queue's records, and the topic goes after the last of them", (_, retention) =>
  withNode({ sets: [...sets, retention, 'access.anonymous=admin'] }, async (node) => {
    await http(node, 'PUT v1/users/app', { role: 'write', password: PASSWORD });
    const channel = await channelOn(node);
    await work(channel, 'jobs');
    await afterTrimming({ node });
    await channel.deleteQueue('jobs');
    await work(await channelOn(node, { user: 'app' }), 'jobs', { maxPriority: 1 });
    await channel.deleteQueue('jobs');
    const topic = node.storage.topic('jobs');
    expect([await stored(node, 'jobs'), topic.settings.retention.ms]).toEqual([2, THIRTY_DAYS]);
    await node.storage.shard(topic, 0).trim(2);
    await expect.poll(() => node.storage.topic('jobs'), POLL_OPTIONS).toBeUndefined();
  }),
);

test("a stream without limits follows a mapped topic's retention, and one with limits does not shorten it", () => {
  const rule = 'topics=[{ match: "se*", retention: { ms: 1ms } }, { match: long, retention: { ms: 30d } }]';
  return withNode({ sets: [...sets, MAPPING, rule, 'storage.maintenanceIntervalMs=20'] }, async (node) => {
    const channel = await channelOn(node);
    const streams = { long: { 'x-max-age': '1s' }, seen: { 'x-max-age': '1h' }, sensors: {} };
    for (const [name, limits] of Object.entries(streams)) {
      await channel.assertQueue(name, { arguments: { 'x-queue-type': 'stream', ...limits } });
      await send(channel, '', name, 'record');
    }
    await expect.poll(() => stored(node, 'sensors')).toBe(0);
    expect([await stored(node, 'seen'), node.storage.topic('long').settings.retention.ms]).toEqual([1, THIRTY_DAYS]);
  });
});

test('deleting a queue deletes no retained message', () =>
  withNode({ sets }, async (node) => {
    const [channel, device] = [await channelOn(node), await connectMqtt({ node })];
    await channel.assertQueue('door');
    await asReleased(node, 'door');
    await device.publishAsync('door', 'open', { qos: 1, retain: true });
    await channel.deleteQueue('door');
    await expect.poll(() => getTopicHold(node.storage.topic('door') ?? {})).toBeUndefined();
    await device.subscribeAsync('door');
    await expect.poll(() => device.got, { timeout: 5000 }).toEqual(['open']);
    expect(await channel.assertQueue('door')).toMatchObject({ messageCount: 0 });
    await work(channel, 'door');
    await expect.poll(() => stored(node, 'door')).toBe(0);
    await device.endAsync();
  }));

test("a retention that an operator gives a work queue's topic keeps its records and the topic", () =>
  withNode({ sets }, async (node) => {
    const channel = await channelOn(node);
    const flags = { a: '--retention 7d', b: '--retention never', c: '--retention-bytes 1GiB' };
    for (const [name, flag] of Object.entries(flags)) {
      await channel.assertQueue(name);
      await run(node, `topic alter ${name} ${flag}`);
      await work(channel, name);
    }
    await afterTrimming({ node });
    for (const name of Object.keys(flags)) await channel.deleteQueue(name);
    for (const name of Object.keys(flags)) expect(await stored(node, name)).toBe(1);
  }));

test('a mapping or a rule also applies to a queue from before it, even if a release has stored settings for it', () =>
  withNodes(undefined, async ({ start }) => {
    const before = await start(1, ...sets);
    for (const name of ['sensors', 'orders']) await (await channelOn(before)).assertQueue(name);
    await before.storage.alterTopic('orders', {
      retention: { ms: -1, bytes: -1 },
      messageTtlMs: -1,
      cleanup: 'delete',
    });
    await before.stop();
    const node = await start(1, ...sets, MAPPING, 'topics=[{ match: orders, retention: { ms: 30d } }]');
    const channel = await channelOn(node);
    for (const name of ['sensors', 'orders']) await work(channel, name);
    await afterTrimming({ node });
    const { settings, origins } = node.storage.topic('orders');
    expect([settings.retention.ms, origins.cleanup]).toEqual([THIRTY_DAYS, 'default']);
    for (const name of ['sensors', 'orders']) {
      await channel.deleteQueue(name);
      expect(await stored(node, name)).toBe(1);
    }
  }));

test('a node without MQTT creates a mapped topic as the mapping says, also while the node with MQTT is down', () =>
  withNodes(new MemoryMeta(), async ({ start }) => {
    const node = await start(1, ...sets, 'brokers.mqtt.enabled=false');
    expect(portOf(node, 'mqtt')).toBe(0);
    const withMqtt = await start(2, ...sets, MAPPING);
    await withMqtt.stop();
    await work(await channelOn(node), 'sensors');
    await afterTrimming({ node });
    expect([node.storage.topic('sensors').shards, await stored(node, 'sensors')]).toEqual([8, 1]);
  }));

test('a refusal names each right that the recipe in the manual gives', () =>
  withNode({ sets: [...sets, MAPPING, 'access.anonymous=admin'] }, async (node) => {
    await http(node, 'POST v1/topics/sensors/records', { records: [{ value: 'a' }] });
    await http(node, 'PUT v1/users/app', { role: 'none', password: PASSWORD });
    await http(node, 'PUT permissions/%2F/app', { configure: '.*', write: '.*', read: '.*' });
    const attempts = [
      ['create', (channel) => channel.assertQueue('sensors')],
      ['alter-configs', (channel) => channel.assertQueue('sensors')],
      [
        'write',
        (channel) =>
          send(channel, '', 'sensors', 'a').catch(async () => Promise.reject(new Error(await channel.failed))),
      ],
      ['read', (channel) => channel.get('sensors')],
      ['delete', (channel) => channel.deleteQueue('sensors')],
    ];
    for (const [right, attempt] of attempts) {
      await expect(attempt(await channelOn(node, { user: 'app' }))).rejects.toThrow(
        new RegExp(`403.*(needs|rule for) ${right}\\b`),
      );
      await run(node, `acl add allow app ${right} topic sensors`);
    }
    for (const [, attempt] of attempts) await attempt(await channelOn(node, { user: 'app' }));
  }));

const stream = (more) => ({ arguments: { 'x-queue-type': 'stream', ...more } });

test('a queue or stream that is declared again on a shared topic starts empty, and may have other arguments', () =>
  withNode(
    { sets: [...sets, 'access.anonymous=admin', 'topics=[{ match: "pay*", retention: { ms: 30d } }]'] },
    async (node) => {
      const channel = await channelOn(node);
      await channel.assertQueue('pay', stream());
      await send(channel, '', 'pay', 'old');
      await channel.deleteQueue('pay');
      expect(await channel.assertQueue('pay', stream())).toMatchObject({ messageCount: 0 });
      await channel.deleteQueue('pay');
      await http(node, 'PUT v1/users/app', { role: 'write', password: PASSWORD });
      const limiting = (await channelOn(node, { user: 'app' })).assertQueue('pay', {
        maxLength: 1,
        overflow: 'reject-publish',
      });
      await expect(limiting).rejects.toThrow('needs alter-configs');
      await work(channel, 'pay', { maxPriority: 5 });
      expect(await stored(node, 'pay')).toBe(2);
    },
  ));

test('a compacted topic takes the messages and dead letters of its queue, although they have no key', () =>
  withNode({ sets: [...sets, 'topics=[{ match: "state*", cleanup: compact }]'] }, async (node) => {
    const channel = await channelOn(node);
    await work(channel, 'state');
    await channel.assertQueue('jobs', { messageTtl: 0, deadLetterExchange: '', deadLetterRoutingKey: 'state' });
    for (const text of 'ab') await send(channel, '', 'jobs', text);
    await expect.poll(async () => (await channel.checkQueue('state')).messageCount).toBe(2);
    expect([await drainQueue(channel, 'state'), node.storage.topic('state').settings.cleanup]).toEqual([
      ['a', 'b'],
      'compact',
    ]);
  }));

test("a stream's limits apply under a rule without a retention, and an earlier stream follows a configured one once it is reset", () =>
  withNodes(undefined, async ({ start }) => {
    const before = await start(1, ...sets);
    await (await channelOn(before)).assertQueue('short', stream());
    await before.stop();
    const node = await start(
      1,
      ...sets,
      'topics=[{ match: "ev*", shards: 2 }, { match: "short*", retention: { ms: 1ms } }]',
    );
    const channel = await channelOn(node);
    await channel.assertQueue('events', stream({ 'x-max-age': '1h' }));
    expect(node.storage.topic('events')).toMatchObject({ shards: 2, settings: { retention: { ms: 3_600_000 } } });
    await send(channel, '', 'short', 'record');
    await afterTrimming({ node });
    expect(await stored(node, 'short')).toBe(1);
    await run(node, 'topic alter short --reset retention.ms --reset retention.bytes --yes');
    await expect.poll(() => stored(node, 'short')).toBe(0);
  }));

test('compaction removes no AMQP message that has no key, and consumers see none', () =>
  withNodes(undefined, async ({ start }) => {
    const rule = {
      match: 's',
      cleanup: 'compact,delete',
      retention: { ms: '30d' },
      segment: { ms: 1000 },
      minDirtyRatio: 0,
    };
    const node = await start(1, ...sets, `topics=[${JSON.stringify(rule)}]`);
    const channel = await channelOn(node);
    await channel.assertQueue('s', stream());
    for (const text of 'ab') await send(channel, '', 's', text);
    await send(channel, '', 's', 'old', { headers: { 'robust.key': 'k' } });
    const read = async () => {
      await send(channel, '', 's', 'new', { headers: { 'robust.key': 'k' } });
      const got = [];
      const take = ({ content, properties }) => got.push(`${content} ${properties.headers['robust.key']}`);
      const reader = await channelOn(node);
      await reader.prefetch(10);
      await reader.consume('s', (message) => message && take(message), { arguments: { 'x-stream-offset': 'first' } });
      await expect.poll(() => got).toContain('new k');
      await reader.hangUp();
      return [...new Set(got)];
    };
    await expect.poll(read, { interval: 300 }).toEqual(['a undefined', 'b undefined', 'new k']);
  }));

test("under a rule without a retention, a stream's limits also apply from a policy and after it is declared again", () =>
  withNode({ sets: [...sets, 'access.anonymous=admin', 'topics=[{ match: "ev*", shards: 2 }]'] }, async (node) => {
    const channel = await channelOn(node);
    const retentionMs = () => node.storage.topic('events').settings.retention.ms;
    await channel.assertQueue('events', stream());
    await http(node, 'PUT policies/%2F/age', { pattern: 'events', definition: { 'max-age': '1h' } });
    await expect.poll(retentionMs).toBe(3_600_000);
    await http(node, 'DELETE policies/%2F/age');
    await send(channel, '', 'events', 'record');
    await channel.deleteQueue('events');
    await http(node, 'PUT v1/users/app', { role: 'write', password: PASSWORD });
    await expect((await channelOn(node, { user: 'app' })).assertQueue('events', { maxPriority: 20 })).rejects.toThrow(
      'alter-configs',
    );
    await channel.assertQueue('events', stream({ 'x-max-age': '2h' }));
    expect(retentionMs()).toBe(7_200_000);
  }));

test("a Kafka client that sets only the retention shares a work queue's topic, even with the value that it had", () =>
  withNode({ sets }, async (node) => {
    const [channel, admin] = [await channelOn(node), kafkaOn({ node }).admin()];
    const others = { only: [], repeated: [{ name: 'segment.ms', value: '3600000' }] };
    for (const [name, more] of Object.entries(others)) {
      await channel.assertQueue(name);
      const { retention } = node.storage.topic(name).settings;
      const configEntries = ['ms', 'bytes'].map((of) => ({ name: `retention.${of}`, value: `${retention[of]}` }));
      await admin.alterConfigs({ resources: [{ type: 2, name, configEntries: [...configEntries, ...more] }] });
      await work(channel, name);
    }
    await admin.disconnect();
    await afterTrimming({ node });
    await expect.poll(() => Promise.all(Object.keys(others).map((name) => stored(node, name)))).toEqual([1, 0]);
  }));
