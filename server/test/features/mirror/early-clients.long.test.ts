import amqp from 'amqplib';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { connectKafka } from '../../../../test/clients/access/kafka-client.ts';
import { CODES, RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { portOf } from '../../support/node-fixture.ts';
import { following, startSite } from './site.ts';

const BROKERS = [
  'brokers.amqp.port=0',
  'brokers.rocketmq.port=0',
  'brokers.rocketmq.remoting.port=0',
  'brokers.mqtt.mappings=[{ match: early, topic: orders-early, shards: 2 }, { match: late, topic: orders-late, shards: 2 }]',
];

/** Each uses a topic that does not exist, and rejects if that is refused. */
const CLIENTS = {
  http: (site, name) => site.run(`pub ${name} one`),
  async kafka({ node }, name) {
    const { call, close } = await connectKafka({ kafka: portOf(node, 'kafka') });
    await call('Metadata', { topics: [{ name }], allowAutoTopicCreation: true }, { version: 9 }).finally(close);
  },
  async mqtt({ node }, name) {
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${portOf(node, 'mqtt')}`, { protocolVersion: 5 });
    await client.publishAsync(name.split('-')[1], 'one', { qos: 1 }).finally(() => client.endAsync(true));
  },
  async amqp({ node }, name) {
    const connection = await amqp.connect(`amqp://127.0.0.1:${portOf(node, 'amqp')}`);
    const channel = (await connection.createChannel()).on('error', () => {});
    await channel.assertQueue(name).finally(() => connection.close());
  },
  async rocketmq({ node }, topic) {
    const wire = new RemotingWire(portOf(node, 'rocketmq-remoting'));
    const { code, remark } = await wire.ask(CODES.send, { topic }, 'one').finally(() => wire.close());
    if (code !== 0) throw new Error(remark);
  },
};

test("no protocol creates a topic on first use that a source's pattern covers, until a mirror is promoted", async () => {
  const source = await startSite();
  const copy = await startSite([...following(source), ...BROKERS]);
  for (const [protocol, use] of Object.entries(CLIENTS))
    await expect(use(copy, 'orders-early'), protocol).rejects.toThrow(/reserved|"errorCode":17,|Topic Name invalid/);
  await copy.run('pub unmatched one');

  await source.run('pub orders-staying one');
  await expect.poll(() => copy.run('mirror status'), { timeout: 60_000 }).toMatch(/orders-staying +old +following/);
  await source.run('pub orders-early one');
  await expect.poll(() => copy.run('mirror status'), { timeout: 60_000 }).toMatch(/orders-early +old +following +0 /);
  await expect(copy.run('pub orders-late one')).rejects.toThrow('reserved');
  await source.node.stop();
  await copy.run('mirror promote orders-early --force');
  for (const [protocol, use] of Object.entries(CLIENTS)) await use(copy, `orders-late-${protocol}`);
});

test('a request to create a reserved topic is refused, so the mirror of that name still starts', async () => {
  const source = await startSite();
  const copy = await startSite([...following(source), ...BROKERS]);
  const { call, close } = await connectKafka({ kafka: portOf(copy.node, 'kafka') });
  onTestFinished(close);
  const topics = [{ name: 'orders', numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }];
  for (const validateOnly of [true, false])
    await expect(call('CreateTopics', { topics, timeoutMs: 1000, validateOnly }, { version: 5 })).rejects.toThrow(
      /"errorCode":44,.*reserved/,
    );
  await expect(copy.run('topic create orders')).rejects.toThrow(/TOPIC_MIRRORED.*reserved/);
  const wire = new RemotingWire(portOf(copy.node, 'rocketmq-remoting'));
  onTestFinished(() => wire.close());
  const updated = await wire.ask(CODES.setTopic, { topic: 'orders', readQueueNums: 1, writeQueueNums: 1, perm: 6 });
  expect(updated.remark).toContain('reserved');

  await source.run('pub orders one');
  await expect.poll(() => copy.run('mirror status'), { timeout: 60_000 }).toMatch(/orders +old +following +0 /);
});

test('a source of all topics does not reserve the names that the brokers choose', async () => {
  const sets = [...following(await startSite(), 'topics="*"'), ...BROKERS, 'later.topic=later'];
  const copy = await startSite(sets);
  await CLIENTS.amqp(copy, '');
  for (const name of ['amqp-other.amq.gen-x', '.RETRY.g', '.DLQ.g', '.bridge-dead.b'])
    await copy.node.storage.createTopic(name);
  await expect.poll(() => copy.node.storage.topic('later'), { timeout: 60_000 }).toBeDefined();
  await expect(copy.run('topic create other')).rejects.toThrow('reserved');
});
