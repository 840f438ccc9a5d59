/**
 * Tests how clients see a node that reports itself as isolated. The tests set that flag directly;
 * test/faults/chaos cuts real networks.
 */

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeBatch, systemRandom } from '@robustmq/core';
import { initCluster } from '@robustmq/core/internal/cluster';
import { ShardWatch } from '@robustmq/core/internal/shard';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import amqp from 'amqplib';
import { Kafka, logLevel } from 'kafkajs';
import mqtt from 'mqtt';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { heartbeat } from '../../../../test/support/group-wire.ts';
import { Fields } from '../../../../test/support/kafka-fields.ts';
import { KafkaWire } from '../../../../test/support/kafka-wire.ts';
import { CODES, RemotingWire } from '../../../../test/support/remoting-wire.ts';
import { configIn, portOf, recordingLogger } from '../../support/node-fixture.ts';

const NOT_COORDINATOR = 16;
const FIND_COORDINATOR = 10;
const SETS = [
  ...['brokers.amqp.port=0', 'brokers.rocketmq.port=0', 'brokers.rocketmq.remoting.port=0', 'cluster.port=0'],
  ...['engines.journal.use=journal', 'defaults.engine=journal', 'defaults.shards=2'],
];

const folder = await mkdtemp(join(tmpdir(), 'robust-isolated-'));
const nodes = [];
const logger = recordingLogger();
const count = (pattern) => logger.lines.filter((line) => pattern.test(line)).length;
let isIsolated = false;

beforeAll(async () => {
  const meta = new MemoryMeta();
  await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
  for (const id of [1, 2]) {
    const config = await configIn(folder, [`node.id=${id}`, `data=./${id}`, ...SETS]);
    nodes.push(await startNode(config, { logger, wrapMeta: () => meta }));
  }
  const { storage } = nodes[0];
  storage.placement.isIsolated = () => isIsolated;
  for (const engine of ['journal', 'local']) {
    const topic = await storage.createTopic(engine, { overrides: { engine } });
    for (const shard of [0, 1]) await storage.moveShard(topic, shard, shard + 1);
    await vi.waitFor(() => expect([0, 1].map((shard) => storage.ownerOf(topic, shard).node)).toEqual([1, 2]), 30_000);
  }
});

afterEach(async () => {
  isIsolated = false;
  // wait until every broker has noticed that the isolation ended, or it would miss the next test's isolation
  await vi.waitFor(() => expect(count(/no longer isolated/)).toBe(count(/is isolated/)), 30_000);
});

afterAll(async () => {
  for (const node of nodes) await node.stop();
  await rm(folder, { recursive: true, force: true });
});

async function kafkaWire() {
  const wire = await KafkaWire.open(portOf(nodes[0], 'kafka'));
  onTestFinished(() => wire.close());
  return wire;
}

const batch = () => encodeBatch([{ key: null, value: Buffer.from('a'), headers: [], timestamp: Date.now() }]);

test('Kafka: group requests are rejected, and requests for partitions that can move close the connection', async () => {
  const wire = await kafkaWire();
  expect((await wire.produce('journal', 0, batch())).error).toBe(0);
  isIsolated = true;
  for (let i = 0; i < 8; i++)
    expect(await heartbeat(wire, { group: `group-${i}`, memberId: 'a', generation: 1 })).toBe(NOT_COORDINATOR);
  await expect(wire.produce('journal', 0, batch())).rejects.toThrow();
  await expect((await kafkaWire()).fetch('journal', 0, 0, 1024)).rejects.toThrow();
  await expect((await kafkaWire()).leaders('journal')).rejects.toThrow();
  await expect((await kafkaWire()).leaders('unknown')).rejects.toThrow();
  await expect((await kafkaWire()).request(FIND_COORDINATOR, 0, new Fields().string('group'))).rejects.toThrow();
});

test("Kafka: topics on the nodes' own disks are still described, written and read", async () => {
  isIsolated = true;
  const wire = await kafkaWire();
  expect(await wire.leaders('local')).toEqual([1, 2]);
  expect((await wire.produce('local', 0, batch())).error).toBe(0);
  expect(await wire.fetch('local', 0, 0, 1024)).toMatchObject({ error: 0, highWatermark: 1 });
});

test('Kafka: a request that was waiting when the node was cut off has its connection closed', async () => {
  const wire = await kafkaWire();
  const { offset } = await wire.listOffset('journal', 0, -1);
  const served = vi.spyOn(ShardWatch.prototype, 'wait');
  const waiting = wire.fetch('journal', 0, offset, 1024, 25_000);
  await expect.poll(() => served.mock.calls.length).toBeGreaterThan(0);
  const since = performance.now();
  isIsolated = true;
  await expect(waiting).rejects.toThrow();
  expect(performance.now() - since).toBeLessThan(10_000);
});

test('Kafka: kafkajs finds the new leader although it is connected only to the isolated node', async () => {
  const brokers = [`127.0.0.1:${portOf(nodes[0], 'kafka')}`];
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer();
  await producer.connect();
  onTestFinished(() => producer.disconnect());
  const send = () => producer.send({ topic: 'journal', messages: [{ partition: 0, value: 'a' }] });
  await send();
  isIsolated = true;
  await nodes[1].storage.moveShard(nodes[1].storage.topic('journal'), 0, 2);
  expect(await send()).toMatchObject([{ errorCode: 0 }]);
});

test('MQTT: clients are told to use another server, and MQTT.js keeps trying until the node is back', async () => {
  const url = `mqtt://127.0.0.1:${portOf(nodes[0], 'mqtt')}`;
  const client = await mqtt.connectAsync(url, { protocolVersion: 5, reconnectPeriod: 20 });
  onTestFinished(() => client.endAsync(true));
  client.on('error', () => {});
  const next = (event) => new Promise((resolve) => client.once(event, resolve));
  isIsolated = true;
  expect(await next('disconnect')).toMatchObject({ reasonCode: 0x9c });
  for (let attempt = 0; attempt < 3; attempt++) await next('reconnect');
  expect(client.connected).toBe(false);
  isIsolated = false;
  await next('connect');
});

test('AMQP: connections are closed with connection-forced, and fail until the node is back', async () => {
  const connect = () => amqp.connect(`amqp://127.0.0.1:${portOf(nodes[0], 'amqp')}`);
  const connection = await connect();
  isIsolated = true;
  expect(await once(connection, 'close')).toMatchObject([{ code: 320 }]);
  await expect(connect()).rejects.toThrow();
  isIsolated = false;
  await (await connect()).close();
});

test('RocketMQ: the node gives no route to itself until it is back', async () => {
  const connect = () => new RemotingWire(portOf(nodes[0], 'rocketmq-remoting'));
  const route = (wire) => wire.must(CODES.route, { topic: 'journal' }).then(() => 'a route', String);
  const [before, ended] = [connect(), 'Error: the connection has ended'];
  expect(await route(before)).toBe('a route');
  isIsolated = true;
  await expect.poll(() => route(before)).toBe(ended);
  expect(await route(connect())).toBe(ended);
  isIsolated = false;
  const after = connect();
  expect(await route(after)).toBe('a route');
  after.close();
});
