import { rename, rm, writeFile } from 'node:fs/promises';
import { encodeBatch } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { Kafka, logLevel } from 'kafkajs';
import { expect, test } from 'vitest';
import { RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { channelOn } from '../../protocols/amqp/clients.ts';
import { run, withNodes } from '../../support/engine-nodes.ts';
import { portOf, withNode } from '../../support/node-fixture.ts';
import { append } from '../snapshots/site.ts';
import { get, POLL, tablesOf, tableWith } from './tables.ts';

const DELETE_TOPIC_IN_BROKER = 215;
const sets = ['brokers.amqp.port=0', 'brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0'];

/** Each creates the topic `t`, and returns a function that deletes it. */
const CLIENTS = {
  async Kafka(node) {
    const kafka = new Kafka({ brokers: [`127.0.0.1:${portOf(node, 'kafka')}`], logLevel: logLevel.NOTHING });
    await run(node, 'topic create t');
    return (timeout = 30_000) => {
      const admin = kafka.admin({ retry: { retries: 0 } });
      return admin.deleteTopics({ topics: ['t'], timeout }).finally(() => admin.disconnect());
    };
  },
  async AMQP(node) {
    const channel = await channelOn(node);
    await channel.assertQueue('t');
    return () => channel.deleteQueue('t').finally(channel.hangUp);
  },
  async RocketMQ(node) {
    const wire = new RemotingWire(portOf(node, 'rocketmq-remoting'));
    await wire.setTopic('t', 1);
    return () => wire.must(DELETE_TOPIC_IN_BROKER, { topic: 't' }).finally(() => wire.close());
  },
};

test.each(Object.keys(CLIENTS))('a deletion through %s lets the table catch up', (protocol) =>
  withNode({ sets }, async (node) => {
    const remove = await CLIENTS[protocol](node);
    await append(node, 't', ['a']);
    await run(node, 'topic alter t --table-every 1h');
    await tableWith(node, 1);
    await append(node, 't', ['b', 'c']);
    await remove();
    await expect.poll(() => get(node, 'tables/t'), POLL).toMatchObject({ state: 'kept', rows: 3, missed: 0 });
  }),
);

/** Leaves the topic's table with one of three records. @returns a function that ends the outage */
async function breakTable(node, topic: string) {
  await append(node, topic, ['a']);
  await run(node, `topic alter ${topic} --table-every 1h`);
  await expect.poll(() => get(node, `tables/${topic}`), POLL).toMatchObject({ rows: 1 });
  const data = `${(await get(node, `tables/${topic}`)).location}/data`;
  await rename(data, `${data}.away`);
  await writeFile(data, '');
  await append(node, topic, ['b', 'c']);
  return () => rm(data).then(() => rename(`${data}.away`, data));
}

test('DeleteTopics times out while the store fails, and loses no row', { timeout: 120_000 }, () =>
  withNode({ sets }, async (node) => {
    const remove = await CLIENTS.Kafka(node);
    const heal = await breakTable(node, 't');
    const answered: number[] = [];
    const timesOut = async (timeout: number) => {
      await expect(remove(timeout)).rejects.toThrow('timed out');
      answered.push(timeout);
    };
    const long = timesOut(30_000);
    await timesOut(500);
    await append(node, 't', ['d']);
    expect(answered).toEqual([500]);
    await long;
    await heal();
    await run(node, 'topic delete t');
    expect(await tablesOf(node)).toMatchObject([{ state: 'kept', rows: 4 }]);
  }),
);

test(
  'a queue that is deleted while the store fails leaves its topic, and starts empty again',
  { timeout: 120_000 },
  () =>
    withNode({ sets }, async (node) => {
      const stream = { 'x-queue-type': 'stream' };
      const check = async (name: string, before: object, after: object) => {
        const channel = await channelOn(node);
        await channel.assertQueue(name, { arguments: before });
        const heal = await breakTable(node, name);
        await channel.deleteQueue(name);
        expect.soft(node.storage.topic(name).settings.retention.ms).not.toBe(3_600_000);
        await append(node, name, ['between']);
        expect(await channel.assertQueue(name, { arguments: after })).toMatchObject({ messageCount: 0 });
        channel.sendToQueue(name, Buffer.from('new'));
        await channel.prefetch(1);
        const options = { arguments: after === stream ? { 'x-stream-offset': 'first' } : {} };
        const first = new Promise((resolve) => channel.consume(name, (got) => resolve(`${got?.content}`), options));
        expect(await first).toBe('new');
        await channel.hangUp();
        await heal();
        await node.storage.deleteTopic(name);
        expect(await get(node, `tables/${name}`)).toMatchObject({ state: 'kept', rows: 5, missed: 0 });
      };
      const priorities = { 'x-max-priority': 2 };
      const checkAutoDelete = async () => {
        const channel = await channelOn(node);
        await channel.assertQueue('auto', { autoDelete: true, arguments: priorities });
        const heal = await breakTable(node, 'auto');
        const { annotations } = node.storage.topic('auto');
        await channel.cancel((await channel.consume('auto', () => {})).consumerTag);
        // cancel-ok has arrived while the topic's deletion is still waiting
        expect.soft(node.storage.topic('auto').annotations['amqp.queue']).toBe(annotations['amqp.queue']);
        await expect(channel.checkQueue('auto')).rejects.toThrow('NOT_FOUND');
        const again = await (await channelOn(node)).assertQueue('auto', { arguments: stream });
        expect([again.messageCount, node.storage.topic('auto').shards]).toEqual([0, 3]);
        await heal();
      };
      await Promise.all([
        check('q', {}, {}),
        check('p', {}, priorities),
        check('s', { ...stream, 'x-max-age': '1h' }, stream),
        checkAutoDelete(),
      ]);
    }),
);

test('after a refused deletion, another node accepts records at once', { timeout: 120_000 }, () =>
  withNodes(new MemoryMeta(), async ({ start }) => {
    const nodes = [await start(1, 'tables.dir=./shared'), await start(2, 'tables.dir=./shared')];
    await run(nodes[0], 'pub t one');
    await run(nodes[0], 'topic alter t --table-every 1h');
    for (const node of nodes) await tableWith(node, 1);
    const topic = nodes[0].storage.topic('t');
    const [owner, other] = nodes[0].storage.ownerOf(topic, 0).node === 1 ? nodes : nodes.toReversed();
    const open = { producer: { id: 1, epoch: 0, sequence: 0 }, transactional: true };
    await owner.storage
      .shard(topic, 0)
      .append([encodeBatch([{ timestamp: Date.now(), key: null, value: null }], open)]);
    await append(owner, 't', ['blocked']);
    await expect(other.storage.deleteTopic('t')).rejects.toThrow('open transaction');
    await append(owner, 't', ['more']);
  }),
);

test("a deletion on another node than the shard's owner copies every acknowledged record", () =>
  withNodes(new MemoryMeta(), async ({ start }) => {
    const nodes = [await start(1, 'tables.dir=./shared'), await start(2, 'tables.dir=./shared')];
    await run(nodes[0], 'pub t one');
    await run(nodes[0], 'topic alter t --table-every 1h');
    for (const node of nodes) await tableWith(node, 1);
    const { storage } = nodes[0];
    const [owner, other] = storage.ownerOf(storage.topic('t'), 0).node === 1 ? nodes : nodes.toReversed();
    let rows = 1;
    const produce = async () => {
      for (; ; rows++) await append(owner, 't', ['more']);
    };
    await Promise.all([expect(produce()).rejects.toThrow('being deleted'), other.storage.deleteTopic('t')]);
    expect(await get(other, 'tables/t')).toMatchObject({ rows, offsets: rows });
  }));
