/** No protocol deletes the records of a protected topic. */
import { silentLogger } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { Request, Status } from '../../../../brokers/rocketmq/src/remoting/codes.ts';
import { connectKafka } from '../../../../test/clients/access/kafka-client.ts';
import { channelOn, drainQueue, http, POLL_OPTIONS, send } from '../../protocols/amqp/clients.ts';
import { errorOf, run, withNodes } from '../../support/engine-nodes.ts';
import { portOf, urlOf, withNode } from '../../support/node-fixture.ts';
import { queueClient } from '../../support/queue-client.ts';
import { tablesAt } from '../../support/table-fixture.ts';
import { following, startSite } from '../mirror/site.ts';
import { nextSnapshot, Site } from '../snapshots/site.ts';
import { withRocket } from './start-order/clients.ts';

vi.setConfig({ testTimeout: 120_000 });
const SETS = [
  'brokers.amqp.port=0',
  'brokers.amqp.keepAcknowledgedMs=0',
  'brokers.rocketmq.port=0',
  'brokers.rocketmq.remoting.port=0',
];
const RULE = 'topics=[{ match: "orders*", protected: true, retention: 30d }]';
const HOW = 'topic alter orders --protected false';
const [INVALID_CONFIG, POLICY_VIOLATION] = [40, 44];

const eventually = (get) => expect.poll(get, POLL_OPTIONS);
const startOf = async ({ storage }) => (await storage.shard(storage.topic('orders'), 0).offsets()).logStart;
const isProtected = ({ storage }, name = 'orders') => storage.topic(name)?.settings.protected;

async function kafkaOf(node) {
  const client = await connectKafka({ kafka: portOf(node, 'kafka') });
  onTestFinished(() => client.close());
  const call = (api, request) => client.call(api, request, { tolerated: [INVALID_CONFIG, POLICY_VIOLATION] });
  const alter = async (api, configs) => {
    const resources = [{ resourceType: 2, resourceName: 'orders', configs }];
    return (await call(api, { resources })).responses[0].errorCode;
  };
  return { call, alter };
}

/** A protected queue `orders` with the messages a and b. */
async function protectedQueue(node, options = {}) {
  const channel = await channelOn(node);
  await channel.assertQueue('orders', options);
  for (const text of 'ab') await send(channel, '', 'orders', text);
  await run(node, 'topic alter orders --protected true');
  return channel;
}

describe('Kafka', () => {
  test('deletes neither the topic nor its records until the protection is off', () =>
    withNode({}, async (node) => {
      const { call, alter } = await kafkaOf(node);
      const set = (name, value) => alter('IncrementalAlterConfigs', [{ name, value, configOperation: 0 }]);
      const remove = async () => (await call('DeleteTopics', { topics: [{ name: 'orders' }] })).responses[0];
      await run(node, 'pub orders one');
      expect(await set('robustmq.protected', 'yes')).toBe(INVALID_CONFIG);
      expect(await set('robustmq.protected', 'true')).toBe(0);
      expect(await remove()).toMatchObject({ errorCode: POLICY_VIOLATION, errorMessage: expect.stringContaining(HOW) });
      const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, offset: 1 }] }];
      expect((await call('DeleteRecords', { topics })).topics[0].partitions[0].errorCode).toBe(POLICY_VIOLATION);
      expect(await set('retention.ms', '1')).toBe(POLICY_VIOLATION);
      expect(await startOf(node)).toBe(0);
      expect(await set('robustmq.protected', 'false')).toBe(0);
      expect(await remove()).toMatchObject({ errorCode: 0 });
    }));

  test('AlterConfigs resets neither the protection nor a longer retention', () =>
    withNode({}, async (node) => {
      const { alter } = await kafkaOf(node);
      await run(node, 'topic create orders --protected true --retention 30d');
      expect(await alter('AlterConfigs', [{ name: 'max.message.bytes', value: '5000' }])).toBe(POLICY_VIOLATION);
      expect(await alter('AlterConfigs', [{ name: 'retention.ms', value: '-1' }])).toBe(0);
      expect(isProtected(node)).toBe(true);
    }));
});

test('RocketMQ does not delete the topic', () =>
  withNode({ sets: [...SETS, RULE] }, async (node) => {
    await run(node, 'pub orders one');
    const answer = await withRocket({ node }, (wire) => wire.ask(Request.DELETE_TOPIC_IN_BROKER, { topic: 'orders' }));
    expect(answer).toMatchObject({ code: Status.NO_PERMISSION, remark: expect.stringContaining(HOW) });
    expect(await run(node, 'sub orders --from start --count 1')).toBe('one\n');
  }));

describe('an AMQP queue', () => {
  test('is neither deleted nor purged, but frees what its consumers acknowledge', () =>
    withNode({ sets: SETS }, async (node) => {
      const channel = await protectedQueue(node);
      for (const method of ['deleteQueue', 'purgeQueue'])
        await expect((await channelOn(node))[method]('orders')).rejects.toThrow(new RegExp(`406.*${HOW}`));
      for (const path of ['queues/%2F/orders', 'queues/%2F/orders/contents'])
        expect(await http(node, `DELETE ${path}`)).toMatchObject({
          status: 400,
          json: { reason: expect.stringContaining(HOW) },
        });
      expect((await http(node, 'POST v1/backlogs/purge', { kind: 'amqp', name: 'orders' })).status).toBe(409);
      expect(await drainQueue(channel, 'orders')).toEqual(['a', 'b']);
      await eventually(() => startOf(node)).toBe(2);
      await run(node, HOW);
      await channel.deleteQueue('orders');
      expect(node.storage.topic('orders')).toBeUndefined();
    }));

  test('keeps its virtual host and the other queues there from being deleted', () =>
    withNode({ sets: SETS }, async (node) => {
      await http(node, 'PUT vhosts/shop');
      const channel = await channelOn(node, { vhost: 'shop' });
      for (const name of ['first', 'orders']) await channel.assertQueue(name);
      await run(node, 'topic alter amqp-shop.orders --protected true');
      expect((await http(node, 'DELETE vhosts/shop')).status).toBe(400);
      await channel.checkQueue('first');
    }));

  test('takes no policy that drops its messages', () =>
    withNode({ sets: SETS }, async (node) => {
      const channel = await protectedQueue(node);
      const put = async (definition, kind = 'policies', priority = 0) =>
        (await http(node, `PUT ${kind}/%2F/p${priority}`, { pattern: '^orders$', definition, priority })).status;
      expect(await put({ 'max-length': 1 })).toBe(400);
      expect(await put({ 'message-ttl': 1 }, 'operator-policies')).toBe(400);
      expect(await put({ 'max-length': 1, overflow: 'reject-publish' }, 'policies', 1)).toBe(201);
      expect(await put({ 'max-length': 1 })).toBe(201);
      expect((await http(node, 'DELETE policies/%2F/p1')).status).toBe(400);
      expect(await drainQueue(channel, 'orders')).toEqual(['a', 'b']);
    }));

  test('that is deleted while its topic becomes protected leaves that topic with its retention', () =>
    withNode({ sets: SETS }, async (node) => {
      const channel = await channelOn(node);
      await channel.assertQueue('orders', { arguments: { 'x-queue-type': 'stream', 'x-max-age': '30D' } });
      await send(channel, '', 'orders', 'a');
      const { storage } = node;
      const deleteTopic = storage.deleteTopic.bind(storage);
      vi.spyOn(storage, 'deleteTopic').mockImplementationOnce(async (name) => {
        await storage.alterTopic(name, { protected: true });
        await deleteTopic(name);
      });
      await channel.deleteQueue('orders');
      expect(storage.topic('orders').settings.retention.ms).toBe(30 * 86_400_000);
      await eventually(() => storage.topic('orders').annotations['amqp.leftover']).toBeUndefined();
    }));

  test('is not deleted with its last consumer', () =>
    withNode({ sets: SETS }, async (node) => {
      const channel = await protectedQueue(node, { autoDelete: true });
      const consumer = await channelOn(node);
      await consumer.cancel((await consumer.consume('orders', () => {})).consumerTag);
      await consumer.close();
      await eventually(async () => (await channel.checkQueue('orders')).messageCount).toBe(2);
    }));

  test('expires only once the protection is off', () =>
    withNode({ sets: [...SETS, 'topics=[{ match: orders, protected: true }]'] }, async (node) => {
      const channel = await channelOn(node);
      await channel.assertQueue('orders', { expires: 200 });
      await send(channel, '', 'orders', 'a');
      await channel.assertQueue('later', { expires: 1000 });
      await eventually(() => node.storage.topic('later')).toBeUndefined();
      expect((await http(node, 'GET queues/%2F/orders')).json.messages).toBe(1);
      await run(node, HOW);
      await eventually(() => node.storage.topic('orders')).toBeUndefined();
    }));
});

describe('the command line', () => {
  test('shows the protection, and refuses before it asks for a confirmation', () =>
    withNode({ sets: [RULE] }, async (node) => {
      for (const name of ['orders', 'other']) await run(node, `pub ${name} one`);
      expect(await run(node, 'topic ls')).toMatch(/PROTECTED\norders .* yes\nother .* no\n/);
      expect(await run(node, 'topic describe orders')).toMatch(/^protected +true +rule orders\*$/m);
      for (const line of [
        'delete orders',
        'delete orders --dry-run',
        'delete orders --erase --yes',
        'alter orders --retention 1s',
        'alter orders --retention 1s --dry-run',
        'alter orders --retention 1s --protected false --yes',
      ])
        expect(await errorOf(node, `topic ${line}`), line).toContain(HOW);
      expect(await errorOf(node, 'topic alter orders --protected no')).toContain('Use true or false');
      expect((await fetch(`${urlOf(node)}/api/v1/topics/orders`, { method: 'DELETE' })).status).toBe(409);
      await run(node, HOW);
      await run(node, 'topic delete orders');
    }));

  test("drops neither a protected topic's table nor its dead letters", () =>
    withNode({}, async (node) => {
      const queues = queueClient(() => urlOf(node));
      await tablesAt(urlOf(node)).createTable('orders');
      await run(node, 'topic alter orders --protected true');
      for (const line of [
        'table drop orders',
        'topic delete orders --drop-table',
        'topic alter orders --table-to none',
      ])
        expect(await errorOf(node, `${line} --yes`), line).toContain(HOW);
      await queues.workOff('work', 'orders', 'reject');
      await queues.untilDead('orders:dead', 1);
      const ids = (await queues.dead('orders:dead')).map(({ id }) => id);
      expect((await http(node, 'POST v1/dead-letters/orders:dead/drop', { ids })).status).toBe(409);
      expect(await queues.dead('orders:dead')).toHaveLength(1);
    }));
});

test('a single node does not start with rules that delete protected records, even with --accept-data-loss', () =>
  withNodes(undefined, async ({ start, config }) => {
    const first = await start(1, RULE);
    await run(first, 'pub orders one');
    await first.stop();
    const starting = startNode(await config(1), { logger: silentLogger, acceptDataLoss: true });
    await expect(starting.then((node) => node.stop())).rejects.toMatchObject({ code: 'TOPIC_PROTECTED' });
    const second = await start(1, RULE);
    expect(await errorOf(second, 'topic delete orders')).toContain(HOW);
    await run(second, HOW);
    await second.stop();
    await (await startNode(await config(1), { logger: silentLogger, acceptDataLoss: true })).stop();
  }));

test('every node of a cluster refuses, also after a failover and for new rules', () =>
  withNodes(new MemoryMeta(), async ({ start, config }) => {
    const sets = [...SETS, 'engines.journal.use=journal', 'defaults.engine=journal', 'storage.internalShards=3'];
    const nodes = [await start(1, ...sets), await start(2, ...sets), await start(3, ...sets)];
    await eventually(() => nodes[0].storage.placement.hasFormat(2)).toBe(true);
    await protectedQueue(nodes[0]);
    await eventually(() => nodes.every((node) => isProtected(node))).toBe(true);
    const { node: owner } = nodes[0].storage.ownerOf(nodes[0].storage.topic('orders'), 0);
    const others = nodes.filter((_, at) => at !== owner - 1);
    await nodes[owner - 1].stop();
    for (const node of others) {
      expect(await errorOf(node, 'topic delete orders')).toContain(HOW);
      await expect((await channelOn(node)).deleteQueue('orders')).rejects.toThrow(HOW);
    }
    await others[0].reload(await config(nodes.indexOf(others[0]) + 1, ...sets, 'defaults.retention=1s'));
    expect(await errorOf(others[0], 'cluster rules --apply --accept-data-loss')).toContain('orders (retention.ms)');
    expect(await drainQueue(await channelOn(others[1]), 'orders')).toEqual(['a', 'b']);
  }));

test('a restored topic stays protected, also where its rule does not apply', async () => {
  const site = await Site.open(['snapshots.dir=./snapshots', 'snapshots.every=1s', RULE]);
  const node = await site.start();
  await run(node, 'pub orders one');
  await nextSnapshot(node);
  await run(node, `topic restore orders --as copy --at ${new Date().toISOString()}`);
  expect(isProtected(node, 'copy')).toBe(true);
});

test("a standby takes over the primary's protection", async () => {
  const primary = await startSite([RULE]);
  await primary.run('pub orders one');
  const standby = await startSite(following(primary));
  await eventually(() => isProtected(standby.node)).toBe(true);
  await eventually(async () => (await standby.http('GET', '/api/v1/mirror')).topics[0].shards[0].end).toBe(1);
  expect(await standby.run('mirror status')).not.toContain('protected');
  await standby.run('mirror promote orders');
  expect(isProtected(standby.node)).toBe(true);
});
