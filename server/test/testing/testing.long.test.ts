import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import amqp from 'amqplib';
import { Kafka, logLevel } from 'kafkajs';
import { connectAsync } from 'mqtt';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { startBroker, type TestBroker } from '../../src/testing.ts';

let temporary: string;

beforeEach(() => {
  temporary = mkdtempSync(join(tmpdir(), 'robust-testing-'));
  vi.stubEnv('TMPDIR', temporary);
});

afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(temporary, { recursive: true });
});

test('a restart closes connections, and keeps the ports, records, retained messages and durable queues', async () => {
  await using broker = await startBroker({ topics: { orders: { shards: 3 } } });
  const producer = kafkaOf(broker).producer();
  await producer.connect();
  await producer.send({ topic: 'orders', messages: [{ partition: 2, key: 'k', value: 'a', headers: { h: '1' } }] });
  const device = await connectAsync(broker.mqtt.url, { reconnectPeriod: 0 });
  await device.publishAsync('doors/front', 'open', { qos: 1, retain: true });
  const before = await amqp.connect(broker.amqp.url);
  const channel = await before.createConfirmChannel();
  await channel.assertQueue('jobs');
  channel.sendToQueue('jobs', Buffer.from('job'), { persistent: true });
  await channel.waitForConfirms();

  await Promise.all([once(before, 'close'), broker.restart()]);

  await producer.send({ topic: 'orders', messages: [{ partition: 0, value: Buffer.from([0xff]) }] });
  expect(await broker.records('orders')).toMatchObject([
    { shard: 0, offset: 0, key: null, valueBase64: '/w==' },
    { shard: 2, offset: 0, key: 'k', value: 'a', headers: [{ key: 'h', value: '1' }] },
  ]);
  const subscriber = await connectAsync(broker.mqtt.url);
  const retained = new Promise((resolve) => subscriber.once('message', (_, payload) => resolve(`${payload}`)));
  await subscriber.subscribeAsync('doors/#');
  expect(await retained).toBe('open');
  const after = await amqp.connect(broker.amqp.url);
  expect(await (await after.createChannel()).get('jobs')).toMatchObject({ content: Buffer.from('job') });
  expect(await (await fetch(`${broker.schemaRegistry.url}/subjects`)).json()).toEqual([]);
  await Promise.all([producer.disconnect(), device.endAsync(true), subscriber.endAsync(), after.close()]);
});

test('records leaves out aborted and open transactions, and refuses oversized topics', async () => {
  await using broker = await startBroker({ topics: { orders: {}, large: {} } });
  const producer = kafkaOf(broker).producer({ transactionalId: 't' });
  await producer.connect();
  for (const end of ['abort', 'commit', 'open'] as const) {
    const transaction = await producer.transaction();
    await transaction.send({ topic: 'orders', messages: [{ value: end }] });
    if (end !== 'open') await transaction[end]();
  }
  await producer.disconnect();
  expect(await broker.records('orders')).toMatchObject([{ value: 'commit' }]);
  expect(await broker.records('unused')).toEqual([]);

  const plain = kafkaOf(broker).producer();
  await plain.connect();
  // a zero byte takes six bytes in JSON
  const sendSixMegabytes = () => plain.send({ topic: 'large', messages: [{ value: Buffer.alloc(1_000_000) }] });
  for (let sent = 0; sent < 11; sent++) await sendSixMegabytes();
  expect((await broker.records('large')).length).toBe(11);
  await sendSixMegabytes();
  await expect(broker.records('large')).rejects.toThrow('exceed 64 MiB');
  await plain.disconnect();
});

test("stop ends the process and deletes the data, and the test's own variables do not reach the node", async () => {
  vi.stubEnv('NODE_OPTIONS', '--require ./a-hook-of-the-test-runner.js');
  vi.stubEnv('ROBUST_LOG__LEVEL', 'invalid');
  const broker = await startBroker();
  const pid = await pidOf(broker);
  expect(readdirSync(temporary)).toHaveLength(1);
  await Promise.all([broker.stop(), broker.stop()]);
  expect([isRunning(pid), readdirSync(temporary)]).toEqual([false, []]);
  await expect(broker.restart()).rejects.toThrow('The broker has been stopped');
});

test('a call fails if the process dies, and its data is deleted', async () => {
  await using broker = await startBroker();
  process.kill(await pidOf(broker), 'SIGKILL');
  await expect(broker.restart()).rejects.toThrow('exited unexpectedly (SIGKILL)');
  expect(readdirSync(temporary)).toEqual([]);
});

test('a start that fails names the cause and leaves nothing', async () => {
  await expect(startBroker(JSON.parse('{ "topic": {} }'))).rejects.toThrow('no option "topic"');
  await expect(startBroker({ topics: { a: JSON.parse('{ "shard": 3 }') } })).rejects.toThrow(/topics.a.shard.*shards/);
  await expect(startBroker({ settings: { acess: {} } })).rejects.toThrow(/settings.acess.*access/);
  await expect(startBroker({ settings: { data: temporary } })).rejects.toThrow('settings.data cannot be set');
  vi.stubEnv('TMPDIR', join(temporary, 'missing'));
  await expect(startBroker()).rejects.toThrow('ENOENT');
  expect(readdirSync(temporary)).toEqual([]);
});

test('a program that never stops its broker exits, prints nothing and leaves nothing', async () => {
  const program = run('await startBroker(); process.send("ready"); process.once("message", process.disconnect);');
  await once(program, 'message');
  const pid = childOf(program.pid);
  program.send('end');
  const output = [program.stdout, program.stderr].map((stream) => stream && text(stream));
  expect(await Promise.all([once(program, 'exit'), ...output])).toEqual([[0, null], '', '']);
  await expectGone(pid);
});

test.each([
  ['starts', 'startBroker()'],
  ['runs', 'await startBroker()'],
  ['restarts', '(await startBroker()).restart()'],
])("kill -9 of the test's process group leaves nothing while the broker %s", async (_, code) => {
  const program = run(`${code}; process.send("ready"); process.on("message", () => {});`);
  await once(program, 'message');
  const pid = childOf(program.pid);
  process.kill(-Number(program.pid), 'SIGKILL');
  await expectGone(pid);
});

function kafkaOf(broker: TestBroker): Kafka {
  return new Kafka({ brokers: broker.kafka.brokers, logLevel: logLevel.NOTHING, requestTimeout: 60_000 });
}

async function pidOf(broker: TestBroker): Promise<number> {
  return JSON.parse(await (await fetch(`${broker.schemaRegistry.url}/status.json`)).text()).pid;
}

/** An orphan remains as a zombie where no process reaps it, as in some containers. */
function isRunning(pid: number): boolean {
  return /^\s*[^Z\s]/.test(spawnSync('ps', ['-o', 'stat=', '-p', `${pid}`], { encoding: 'utf8' }).stdout);
}

function run(code: string) {
  const source = `import { startBroker } from '${new URL('../../src/testing.ts', import.meta.url)}'; ${code}`;
  const program = spawn(process.execPath, ['--input-type=module', '-e', source], {
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  onTestFinished(() => void program.kill('SIGKILL'));
  return program;
}

function childOf(parent: number | undefined): number {
  const pid = Number(execFileSync('pgrep', ['-P', `${parent}`], { encoding: 'utf8' }));
  expect(isRunning(pid)).toBe(true);
  return pid;
}

async function expectGone(pid: number): Promise<void> {
  await expect.poll(() => isRunning(pid), { interval: 100 }).toBe(false);
  expect(readdirSync(temporary)).toEqual([]);
}
