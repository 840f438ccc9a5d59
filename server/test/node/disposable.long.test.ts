import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { rowsOf } from '@robustmq/core/internal/meta';
import { startNode } from '@robustmq/server';
import amqp from 'amqplib';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import mqtt from 'mqtt';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { DISPOSABLE_IDS_KEY, disposableIdsCodec } from '../../../core/src/membership/disposable-rows.ts';
import { freePort } from '../../../test/support/free-port.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { prepareDirectory } from '../../src/node/disposable.ts';
import { command, configIn, urlOf } from '../support/node-fixture.ts';

const DISPOSABLE = ['roles=[broker]', 'node.disposable=true'];
/** Close to the last id, so that every protocol is tried with ids that need 31 bits. */
const FIRST_ID = 1_999_999_000;
const POLL_OPTIONS = { timeout: 60_000, interval: 200 };
const TEST_TIMEOUT_MS = 180_000;
const folder = await mkdtemp(join(tmpdir(), 'robust-disposable-'));
const tokenFile = join(folder, 'token');
const metaPort = await freePort();
const processes = [];
let member: Awaited<ReturnType<typeof startNode>>;
let meta: Parameters<typeof rowsOf>[0] & { commit(mutation: object): Promise<unknown> };

beforeAll(async () => {
  await writeFile(tokenFile, 'a secret of brokers that come and go');
  const config = await configIn(folder, ['data=member', 'roles=[meta,journal]', `meta.port=${metaPort}`]);
  const wrapMeta = (opened) => (meta = opened);
  member = await startNode(config, { logger: silentLogger, begin: { kind: 'init', tokenFile }, wrapMeta });
  const value = disposableIdsCodec.encode({ next: FIRST_ID, joined: 0 });
  await meta.commit({ id: 'large ids', puts: [{ key: DISPOSABLE_IDS_KEY, value }] });
}, TEST_TIMEOUT_MS);

afterAll(async () => {
  for (const one of processes) await one.kill();
  await member.stop();
  await rm(folder, { recursive: true, force: true });
});

async function start(name, sets = DISPOSABLE) {
  const flags = ['--join', `127.0.0.1:${metaPort}`, '--token-file', tokenFile];
  const broker = new ServerProcess({ flags, sets, amqp: true, data: join(folder, name) });
  processes.push(broker);
  await broker.ready();
  return broker;
}

const cli = (line) => command(line.split(' '), { node: member });
const brokers = async () => JSON.parse((await cli('cluster status --json')).out).nodes.slice(1);

async function http(node, path, body) {
  const request = body && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  };
  const url = node === member ? urlOf(member) : `http://127.0.0.1:${node.ports.admin}`;
  return await (await fetch(`${url}/${path}`, request)).text();
}

/** The keys that contain the id of a disposable broker. */
async function rowsOfBrokers() {
  const keys = [];
  for await (const { key } of rowsOf(meta, '')) if (/[/@]1999999\d{3}\b/.test(key)) keys.push(key);
  return keys;
}

function kafkaOf({ ports }) {
  return new Kafka({ brokers: [`127.0.0.1:${ports.kafka}`], logLevel: logLevel.NOTHING, retry: { retries: 20 } });
}

const connectMqtt = ({ ports }) =>
  mqtt.connect(`mqtt://127.0.0.1:${ports.mqtt}`, { clientId: 'device', clean: false, reconnectPeriod: 200 });

/** Leaves a record with a committed offset, a session with a message, a queued message and a delayed one. */
async function leaveState(broker) {
  const kafka = kafkaOf(broker);
  const [producer, admin] = [kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner }), kafka.admin()];
  await Promise.all([producer.connect(), admin.connect()]);
  await producer.send({ topic: 'orders', messages: ['read', 'unread'].map((value) => ({ value, partition: 0 })) });
  await admin.setOffsets({ groupId: 'g', topic: 'orders', partitions: [{ partition: 0, offset: '1' }] });
  await Promise.all([producer.disconnect(), admin.disconnect()]);
  const device = connectMqtt(broker);
  await device.subscribeAsync(['news', 'reminders'], { qos: 1 });
  await device.endAsync();
  const publisher = await mqtt.connectAsync(`mqtt://127.0.0.1:${broker.ports.mqtt}`);
  await publisher.publishAsync('news', 'while offline', { qos: 1 });
  const connection = await amqp.connect(`amqp://127.0.0.1:${broker.ports.amqp}`);
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('jobs');
  channel.sendToQueue('jobs', Buffer.from('queued'), { persistent: true });
  await channel.waitForConfirms();
  await connection.close();
  await publisher.publishAsync('$delayed/8/reminders', 'delayed', { qos: 1 });
  await publisher.endAsync();
}

async function expectState(broker) {
  const got = new Set();
  const device = connectMqtt(broker).on('message', (_topic, payload) => got.add(`${payload}`));
  const consumer = kafkaOf(broker).consumer({ groupId: 'g', maxWaitTimeInMs: 100 });
  const connection = await amqp.connect(`amqp://127.0.0.1:${broker.ports.amqp}`);
  await (await connection.createChannel()).consume('jobs', ({ content }) => got.add(`${content}`), { noAck: true });
  await consumer.subscribe({ topics: ['orders'], fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => void got.add(`${message.value}`) });
  await expect.poll(() => [...got].sort(), POLL_OPTIONS).toEqual(['delayed', 'queued', 'unread', 'while offline']);
  await Promise.all([device.endAsync(), consumer.disconnect(), connection.close()]);
}

async function expectNoBroker() {
  const lines = ['group ls', 'group describe g', 'queue ls', 'later ls', 'pub orders hi'];
  for (const [index, result] of (await Promise.all(lines.map(cli))).entries())
    expect(result, lines[index]).toMatchObject({ code: 1, error: expect.stringContaining('no broker is running') });
  expect(await http(member, 'api/v1/sessions')).toContain('no broker is running');
  const { out } = await cli('cluster status');
  expect(out).toContain('No broker is running');
  expect(out).not.toContain('Waiting for a node');
  expect(await http(member, 'readyz')).toMatch(/^ok\n.*ROLE_MISSING/s);
  expect(await http(member, 'readyz/node')).toBe('ok\n');
  expect(await http(member, 'metrics')).toMatch(/^robust_cluster_brokers_up 0$/m);
}

test(
  'groups, sessions, queues and delayed messages outlive the last broker, and brokers leave no rows',
  async () => {
    const [one, two] = await Promise.all([start('one'), start('two')]);
    expect((await cli('topic create orders --shards 4')).error).toBe('');
    expect((await cli('topic create scratch --engine local')).error).toMatch(/has only disposable brokers/);
    // either broker can become the controller
    const rows = (await cli('cluster status')).out.match(/^199999900[01] +up .* broker +disposable(, controller)?$/gm);
    expect(rows).toHaveLength(2);
    expect(await http(member, 'metrics')).toMatch(/^robust_cluster_disposable_brokers 2$/m);
    await leaveState(one);
    expect((await cli('queue set work')).error).toBe('');
    expect([await one.stop(), await two.stop()]).toEqual([0, 0]);
    await expect.poll(rowsOfBrokers, POLL_OPTIONS).toEqual([]);
    expect((await cli('cluster status')).out).toContain('Disposable brokers: 2 joined, 2 removed.');
    await expect.poll(() => http(member, 'metrics')).toMatch(/^robust_cluster_disposable_removals_total 2$/m);
    await expectNoBroker();
    const three = await start('three');
    onTestFinished(() => three.stop());
    await expectState(three);
  },
  TEST_TIMEOUT_MS,
);

test(
  'a paused broker that was removed exits, and its directory starts a new node',
  async () => {
    const sets = [...DISPOSABLE, 'node.removeAfterMs=1s'];
    const paused = await start('paused', sets);
    const { nodeId } = JSON.parse(await http(paused, 'status.json'));
    await paused.pause();
    await expect.poll(brokers, POLL_OPTIONS).toEqual([]);
    paused.resume();
    await expect.poll(() => paused.running, POLL_OPTIONS).toBe(false);
    expect(await paused.stop()).toBe(1);
    expect(paused.log).toContain(`node ${nodeId} was removed from the cluster`);
    const again = await start('paused', sets);
    expect(await brokers()).toMatchObject([{ id: nodeId + 1, state: 'up' }]);
    await again.kill();
    await expect.poll(rowsOfBrokers, POLL_OPTIONS).toEqual([]);
  },
  TEST_TIMEOUT_MS,
);

test(
  'listings are complete or name the missing broker, right after one of two is killed',
  async () => {
    const kept = await start('kept');
    onTestFinished(() => kept.stop());
    const admin = kafkaOf(kept).admin();
    const groups = Array.from({ length: 8 }, (_, index) => `listed-${index}`);
    const listsAll = () => expect.poll(async () => (await cli('group ls')).error, POLL_OPTIONS).toBe('');
    // kafkajs's setOffsets fails if the group's coordinator moves, so the second broker starts afterwards
    await listsAll();
    await admin.connect();
    const partitions = [{ partition: 0, offset: '1' }];
    await Promise.all(groups.map((groupId) => admin.setOffsets({ groupId, topic: 'orders', partitions })));
    await admin.disconnect();
    const killed = await start('killed');
    await cli('cluster balance');
    await listsAll();
    await killed.kill();
    const [{ out, error }, sessions] = await Promise.all([cli('group ls'), http(member, 'api/v1/sessions')]);
    // on a slow machine the shards may have failed over already
    expect(groups.every((group) => out.includes(group)) || error.includes('the list is incomplete')).toBe(true);
    expect(sessions).toMatch(/"silent"|"device"/);
  },
  TEST_TIMEOUT_MS,
);

test(
  'a broker with a wrong token says so, and check warns of one that cannot find a cluster',
  async () => {
    const wrong = join(folder, 'wrong-token');
    await writeFile(wrong, 'a secret of some other cluster');
    const sets = [...DISPOSABLE, `meta.addrs=[127.0.0.1:${metaPort}]`];
    const broker = new ServerProcess({ flags: ['--token-file', wrong], sets, data: join(folder, 'stranger') });
    processes.push(broker);
    await expect.poll(() => broker.log, POLL_OPTIONS).toContain("this node's token differs from the cluster's");
    expect(await broker.stop()).toBe(0);
    const check = (given) => command(['check', ...given.flatMap((set) => ['--set', set])]);
    expect(await check(DISPOSABLE)).toMatchObject({
      code: 0,
      error: expect.stringContaining('cannot find its cluster'),
    });
    expect((await check(sets)).error).not.toContain('cannot find its cluster');
  },
  TEST_TIMEOUT_MS,
);

test('the data directories of disposable and other nodes cannot be exchanged', async () => {
  const startIn = async (data, sets) =>
    startNode(await configIn(folder, [`data=${data}`, ...sets]), { logger: silentLogger });
  await (await startIn('alone', [])).stop();
  const files = await readdir(join(folder, 'alone', 'engines'), { recursive: true });
  await expect(startIn('alone', DISPOSABLE)).rejects.toThrow(/holds the data of a node that is not disposable/);
  expect(await readdir(join(folder, 'alone', 'engines'), { recursive: true })).toEqual(files);
  await expect(startIn('unjoined', DISPOSABLE)).rejects.toMatchObject({ code: 'ROLES_INVALID' });
  await expect(startIn('unjoined', [])).rejects.toThrow(/belongs to a disposable broker/);
});

test('a disposable broker deletes nothing from a directory into which metadata was copied', async () => {
  const path = await mkdtemp(join(folder, 'copied-'));
  const data = { path, metaDir: join(path, 'meta'), raftDir: join(path, 'raft') };
  await prepareDirectory(data, true);
  for (const name of ['meta', 'engines']) {
    await mkdir(join(path, name));
    await writeFile(join(path, name, 'file'), 'restored');
  }
  await expect(prepareDirectory(data, true)).rejects.toMatchObject({ code: 'DATA_FOREIGN' });
  expect(await readdir(join(path, 'engines'))).toEqual(['file']);
});

test.each([
  [['node.disposable=true'], /can only have the role broker/],
  [[...DISPOSABLE, 'engines.journal.use=journal', 'engines.journal.dir=/journal'], /in its data directory only/],
  [[...DISPOSABLE, 'node.id=7'], /gets a new id at every start/],
  [[...DISPOSABLE, 'meta.use=etcd', 'meta.endpoints=[http://127.0.0.1:1]'], /this node uses etcd/],
])('the settings %j are refused', (sets, message) => expect(configIn(folder, sets)).rejects.toThrow(message));
