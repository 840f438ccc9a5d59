import amqp from 'amqplib';
import mqtt from 'mqtt';
import { expect, test } from 'vitest';
import { connectKafka } from '../../../test/access/kafka-client.ts';
import { CODES, RemotingWire } from '../../../test/support/remoting-wire.ts';
import { portOf } from '../node-fixture.ts';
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
    await expect(use(copy, 'orders-early'), protocol).rejects.toThrow(/reserved|"errorCode":3,|Topic Name invalid/);
  await copy.run('pub unmatched one');
  await copy.run('topic create orders-own');
  await copy.run('pub orders-own one');

  await source.run('pub orders-staying one');
  await expect.poll(() => copy.run('mirror status'), { timeout: 60_000 }).toMatch(/orders-staying +old +following/);
  await source.run('pub orders-early one');
  await expect.poll(() => copy.run('mirror status'), { timeout: 60_000 }).toMatch(/orders-early +old +following +0 /);
  await expect(copy.run('pub orders-late one')).rejects.toThrow('reserved');
  await source.node.stop();
  await copy.run('mirror promote orders-early --force');
  for (const [protocol, use] of Object.entries(CLIENTS)) await use(copy, `orders-late-${protocol}`);
});
