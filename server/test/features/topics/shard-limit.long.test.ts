/** What the clients of each protocol see at `storage.maxShards`. */
import { Kafka, logLevel } from 'kafkajs';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { channelOn } from '../../protocols/amqp/clients.ts';
import { command, portOf, withNode } from '../../support/node-fixture.ts';

const REASON = /all topics together may have 2 shards: they have 2, and this would add \d+/;

/** Runs a node whose topic `full` has all the shards that are allowed. */
function atLimit(run, sets: readonly string[] = []): Promise<void> {
  return withNode({ sets: ['storage.maxShards=2', ...sets] }, async (node) => {
    expect((await command('topic create full --shards 2'.split(' '), { node })).code).toBe(0);
    await run(node);
  });
}

test('the CLI names the limit and its setting', () =>
  atLimit(async (node) => {
    for (const words of ['topic create more', 'topic alter full --shards 3']) {
      const { code, error } = await command(words.split(' '), { node });
      expect(code).not.toBe(0);
      expect(error).toMatch(REASON);
      expect(error).toContain('storage.maxShards');
    }
  }));

test('Kafka refuses new topics and partitions with POLICY_VIOLATION, and a missing topic stays unknown', () =>
  atLimit(async (node) => {
    const brokers = [`127.0.0.1:${portOf(node, 'kafka')}`];
    const admin = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 0 } }).admin();
    onTestFinished(() => admin.disconnect());
    const refused = { type: 'POLICY_VIOLATION' };
    await expect(admin.createTopics({ topics: [{ topic: 'more' }] })).rejects.toMatchObject({ errors: [refused] });
    const topicPartitions = [{ topic: 'full', count: 3 }];
    await expect(admin.createPartitions({ topicPartitions })).rejects.toMatchObject(refused);
    await expect(admin.fetchTopicMetadata({ topics: ['missing'] })).rejects.toThrow(/does not host this topic/);
  }));

test('MQTT answers a message that needs a new topic with "quota exceeded"', () =>
  atLimit(async (node) => {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`, { protocolVersion: 5 });
    const refusal = await client.publishAsync('more/a', 'text', { qos: 1 }).catch((error) => error);
    await client.endAsync(true);
    expect(refusal).toMatchObject({ code: 0x97 });
  }));

test('AMQP closes only the channel that declares a durable queue, and the name stays free', () =>
  atLimit(
    async (node) => {
      const channel = await channelOn(node);
      await expect(channel.assertQueue('more', { durable: true })).rejects.toMatchObject({ code: 406 });
      expect(await channel.failed).toMatch(REASON);
      await command('topic delete full'.split(' '), { node });
      expect(await (await channel.plain()).assertQueue('more', { durable: true })).toMatchObject({ queue: 'more' });
    },
    ['brokers.amqp.port=0'],
  ));

test('RocketMQ refuses a new topic with the reason', () =>
  atLimit(
    async (node) => {
      const { port } = node.listeners().find(({ setting }) => setting.includes('remoting'));
      const wire = new RemotingWire(port);
      await expect(wire.setTopic('more', 4).finally(() => wire.close())).rejects.toThrow(REASON);
    },
    ['brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0'],
  ));
