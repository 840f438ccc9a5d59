/** A member and a disposable broker that find each other through `meta.addrs`, as the Helm chart's pods do. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { type RunningNode, startNode } from '@robustmq/server';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { FilterExpression, Producer, SimpleConsumer } from 'rocketmq-client-nodejs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../../test/support/free-port.ts';
import { InternalState } from '../../../test/support/internal-state.ts';
import { CODES, messagesOf, prepare, RemotingWire } from '../../../test/support/remoting-wire.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { recordsOf, Site } from '../features/snapshots/site.ts';
import { command, configIn, portOf } from '../support/node-fixture.ts';

const TIMEOUT_MS = 120_000;
const BROKER_ID = 1_000_000;
const folder = await mkdtemp(join(tmpdir(), 'robust-disposable-addrs-'));
const [metaPort, adminPort] = await freePorts(2);
const snapshots = `snapshots.dir=${join(folder, 'snapshots')}`;
const sets = [`meta.addrs=127.0.0.1:${metaPort}`, `meta.tokenFile=${join(folder, 'token')}`, snapshots];
const probe = async (path: string) => {
  const response = await fetch(`http://127.0.0.1:${adminPort}/${path}`);
  return `${response.status} ${await response.text()}`;
};
let broker: ServerProcess;
let member: RunningNode | undefined;

beforeAll(async () => {
  await writeFile(join(folder, 'token'), 'a secret of brokers that come and go');
  broker = new ServerProcess({
    data: join(folder, 'broker'),
    ports: { admin: adminPort },
    amqp: true,
    rocketmq: true,
    sets: [...sets, 'roles=[broker]', 'node.disposable=true'],
  });
});

afterAll(async () => {
  await broker.kill();
  await member?.stop();
  await rm(folder, { recursive: true, force: true });
});

test('a broker says which node it waits for, and joins when that has started', { timeout: TIMEOUT_MS }, async () => {
  const ready = broker.ready(TIMEOUT_MS);
  const reason = `127.0.0.1:${metaPort} refuses connections`;
  await expect.poll(() => broker.log).toContain(reason);
  expect(await probe('readyz')).toMatch(new RegExp(`^503 .*waiting for the cluster.*${reason}`, 's'));
  expect(await probe('readyz/node')).toMatch(/^503 not ready\nNODE_STARTING\n/);
  expect(await probe('livez')).toMatch(/^200/);

  const own = ['data=member', 'roles=[meta,journal]', `meta.port=${metaPort}`];
  member = await startNode(await configIn(folder, [...sets, ...own]), { logger: silentLogger });
  await ready;
  await expect.poll(() => probe('readyz/node')).toBe('200 ok\n');
});

test('a Kafka client sees the broker under its id', { timeout: TIMEOUT_MS }, async () => {
  const kafka = new Kafka({ brokers: [`127.0.0.1:${broker.ports.kafka}`], logLevel: logLevel.NOTHING });
  const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })];
  await Promise.all([admin.connect(), producer.connect()]);
  onTestFinished(async () => void (await Promise.all([admin.disconnect(), producer.disconnect()])));
  await admin.createTopics({ topics: [{ topic: 'events', numPartitions: 1 }] });
  await producer.send({ topic: 'events', messages: [{ value: 'from-kafka' }] });
  expect(await admin.describeCluster()).toMatchObject({ controller: BROKER_ID, brokers: [{ nodeId: BROKER_ID }] });
  expect((await admin.fetchTopicMetadata({ topics: ['events'] })).topics[0].partitions[0].leader).toBe(BROKER_ID);
});

test('RocketMQ clients send and receive over gRPC and remoting', { timeout: TIMEOUT_MS }, async () => {
  await prepare(broker.ports.remoting, ['jobs'], ['workers']);
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const options = { endpoints: `127.0.0.1:${broker.ports.rocketmq}`, namespace: '', requestTimeout: 30_000, logger };
  const subscriptions = new Map([['jobs', FilterExpression.SUB_ALL]]);
  const producer = new Producer({ ...options, topic: 'jobs' });
  const consumer = new SimpleConsumer({ ...options, consumerGroup: 'workers', subscriptions, awaitDuration: 1000 });
  const wire = new RemotingWire(broker.ports.remoting);
  await Promise.all([producer.startup(), consumer.startup()]);
  onTestFinished(async () => void (await Promise.all([producer.shutdown(), consumer.shutdown(), wire.close()])));
  const { messageId } = await producer.send({ topic: 'jobs', body: Buffer.from('job') });
  let received = [];
  while (received.length === 0) received = await consumer.receive(1, 30_000);
  expect(received[0].messageId).toBe(messageId);
  await consumer.ack(received[0]);

  const queue = { topic: 'jobs', queueId: 0, sysFlag: 0 };
  const sent = await wire.must(CODES.send, { ...queue, producerGroup: 'p', bornTimestamp: 1, flag: 0 }, 'remote');
  const pull = { ...queue, consumerGroup: 'workers', queueOffset: sent.extFields?.queueOffset, maxMsgNums: 1 };
  expect(messagesOf((await wire.must(CODES.pull, pull)).body)).toMatchObject([{ body: 'remote' }]);
});

test('a snapshot restores the state of all protocols on an ordinary node', { timeout: TIMEOUT_MS }, async () => {
  const state = new InternalState();
  await state.write(broker.ports);
  expect(await command(['snapshot', 'create', 'first'], { node: member })).toMatchObject({ code: 0, error: '' });
  expect(await broker.stop()).toBe(0);

  const listeners = ['amqp', 'rocketmq', 'rocketmq.remoting'].map((name) => `brokers.${name}.port=0`);
  const restored = await (await Site.open([snapshots, ...listeners])).restored('first');
  const [kafka, mqtt, amqp, rocketmq, remoting, admin] = [
    'kafka',
    'mqtt',
    'amqp',
    'rocketmq',
    'rocketmq-remoting',
    'admin',
  ].map((name) => portOf(restored, name));
  await state.check({ kafka, mqtt, amqp, rocketmq, remoting, admin });
  expect(await recordsOf(restored, 'events')).toEqual(['0 from-kafka']);
});
