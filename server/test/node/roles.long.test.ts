import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import mqtt from 'mqtt';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../../test/support/free-port.ts';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { COMMIT } from '../../src/commit.ts';
import { VERSION } from '../../src/version.ts';
import { command } from '../support/node-fixture.ts';

/** Real processes, each with a different set of roles. */
const ROLES = { 1: 'meta', 2: 'meta,journal', 3: 'meta,broker', 4: 'journal', 5: 'broker,journal', 6: 'broker' };
const BROKERS = [3, 5, 6];
const POLL_OPTIONS = { timeout: 60_000, interval: 200 };
const TEST_TIMEOUT_MS = 240_000;
const folder = await mkdtemp(join(tmpdir(), 'robust-roles-'));
const nodes = new Map();
const metaPorts = new Map();

async function start(id, flags = [], name = id) {
  if (!metaPorts.has(id)) metaPorts.set(id, await freePort());
  const nodeSets = [`node.id=${id}`, `node.zone=z${id % 3}`, `roles=[${ROLES[id]}]`, `meta.port=${metaPorts.get(id)}`];
  const node = new ServerProcess({ flags, data: join(folder, `${name}`), sets: [...nodeSets, 'defaults.shards=6'] });
  nodes.set(name, node);
  await node.ready();
}

const runCli = (id, ...words) => command([...words, '--admin', `http://127.0.0.1:${nodes.get(id).ports.admin}`]);
const status = async (id) => JSON.parse((await runCli(id, 'cluster', 'status', '--json')).out);

beforeAll(async () => {
  const token = join(folder, 'token');
  await writeFile(token, 'a secret of six nodes');
  await start(1, ['--cluster', 'init', '--token-file', token]);
  // start a broker before any journal node
  for (const id of [6, 2, 3, 4, 5]) await start(id, ['--join', `127.0.0.1:${metaPorts.get(1)}`, '--token-file', token]);
}, TEST_TIMEOUT_MS);

afterAll(async () => {
  for (const node of nodes.values()) await node.kill();
  await rm(folder, { recursive: true, force: true });
});

test('only nodes with the role meta are members of Meta', async () => {
  await expect
    .poll(async () => (await status(6)).meta.members.map(({ isVoter }) => isVoter), POLL_OPTIONS)
    .toEqual([true, true, true]);
});

test('only brokers listen for clients and own shards, and a node that is not a broker reports this too', async () => {
  expect((await runCli(4, 'topic', 'create', 'orders')).error).toBe('');
  for (const { id, shards } of (await status(4)).nodes) {
    const { kafka, mqtt: port } = nodes.get(id).ports;
    expect(kafka + port + shards > 0, `node ${id}`).toBe(BROKERS.includes(id));
  }
  const { out } = await runCli(4, 'cluster', 'status');
  expect(out).toMatch(/^NODE +STATE +VERSION +SHARDS +CLOCK +KAFKA +ZONE +ROLES +DUTIES$/m);
  expect(out).toMatch(/^5 .* z2 +broker,journal/m);
  expect((await runCli(4, 'group', 'ls')).error).toBe('');
});

test('cluster status shows the version and commit of each node, as one column', async () => {
  for (const { version, commit } of (await status(4)).nodes) expect([version, commit]).toEqual([VERSION, COMMIT]);
  const [, firstRow] = (await runCli(4, 'cluster', 'status')).out.split('\n');
  expect(firstRow.split(/ +/)[2]).toBe(COMMIT === undefined ? VERSION : `${VERSION}+${COMMIT.slice(0, 8)}`);
});

test('cluster status shows the disk use of exactly the journal nodes', async () => {
  const withDisk = async () => (await status(6)).nodes.flatMap(({ id, disks }) => (disks?.[0].freeBytes > 0 ? id : []));
  const journalNodes = (await status(6)).nodes.flatMap(({ id, roles }) =>
    roles?.includes('journal') === false ? [] : id,
  );
  await expect.poll(withDisk, POLL_OPTIONS).toEqual(journalNodes);
  expect((await runCli(6, 'cluster', 'status')).out).toMatch(
    /^Journal disks:\n.*\n(.*\n)*5 +journal +[\d.]+\w+ +[\d.]+[MGT]iB/m,
  );
});

test('MQTT clients of different brokers reach each other', async () => {
  const [from, to] = await Promise.all(
    [3, 6].map((id) => mqtt.connectAsync(`mqtt://127.0.0.1:${nodes.get(id).ports.mqtt}`)),
  );
  onTestFinished(() => Promise.all([from.endAsync(true), to.endAsync(true)]));
  const got = new Set();
  to.on('message', (topic) => got.add(topic));
  // each group is assigned to its own node, which must be a broker
  for (let i = 0; i < 8; i++) {
    await to.subscribeAsync(`$share/g${i}/news/${i}`, { qos: 1 });
    await from.publishAsync(`news/${i}`, 'x', { qos: 1 });
  }
  await expect.poll(() => got.size, POLL_OPTIONS).toBe(8);
});

test(
  'records survive killing the Meta leader, a journal node and a broker, which restart without flags',
  async () => {
    const brokers = () => BROKERS.map((id) => `127.0.0.1:${nodes.get(id).ports.kafka}`);
    const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry: { retries: 100, maxRetryTime: 500 } });
    const [producer, consumer] = [kafka.producer(), kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 100 })];
    onTestFinished(() => Promise.all([producer.disconnect(), consumer.disconnect()]));
    await producer.connect();
    let sent = 0;
    const send = () =>
      producer.send({ topic: 'orders', messages: Array.from({ length: 60 }, () => ({ value: `${sent++}` })) });
    await send();
    for (const id of [(await status(1)).meta.leader || 1, 4, 6]) {
      await nodes.get(id).kill();
      await send();
      await start(id);
    }
    const seen = new Set();
    await consumer.subscribe({ topics: ['orders'], fromBeginning: true });
    await consumer.run({ eachMessage: async ({ message }) => void seen.add(`${message.value}`) });
    await expect.poll(() => seen.size, POLL_OPTIONS).toBe(sent);
  },
  TEST_TIMEOUT_MS,
);

test(
  'neither a copy of a running node nor a removed node can start',
  async () => {
    const refuseCopy = async (id) => {
      for (const name of ['FORMAT', 'raft'])
        await cp(join(folder, `${id}`, name), join(folder, `copy-${id}`, name), { recursive: true });
      await expect(start(id, [], `copy-${id}`)).rejects.toThrow(/NODE_TWICE/);
    };
    await Promise.all([4, 6].map(refuseCopy));
    expect((await runCli(4, 'cluster', 'drain', '6', '--decommission')).out).toContain('can be stopped and removed');
    expect(await nodes.get(6).stop()).toBe(0);
    await expect
      .poll(async () => (await runCli(4, 'cluster', 'remove', '6', '--machine-is-off')).error, POLL_OPTIONS)
      .toBe('');
    await expect(start(6)).rejects.toThrow(/MEMBER_REMOVED/);
  },
  TEST_TIMEOUT_MS,
);
