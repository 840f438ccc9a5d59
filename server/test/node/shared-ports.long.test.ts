/** Runs the manual's section "Machines with many cores" as it is written, on free ports. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { freePorts } from '../../../test/support/free-port.ts';
import { BIN } from '../../../test/support/server-process.ts';
import { command, inFolder } from '../support/node-fixture.ts';

const MANUAL_PORTS = [1883, 5672, 9644, 9651, 9652, 9646, 9092, 9093];
const ports = await freePorts(MANUAL_PORTS.length);
const [mqttPort, amqpPort, memberPort, ...brokerPorts] = ports.slice(0, 5);
/** The chance that the kernel gives this many connections to the same broker is negligible. */
const MAX_CLIENTS = 40;

test.runIf(process.platform === 'linux')(
  'two brokers share their ports, and the clients of a killed one resume on the other',
  { timeout: 120_000 },
  () =>
    inFolder(async (folder) => {
      await using _processes = await runManual(folder);
      const cli = (...words) => command([...words, '--admin', `http://127.0.0.1:${memberPort}`]);
      expect((await cli('cluster', 'status')).out).toMatch(/MACHINE.*\n(.* one .*\n){3}/);

      const devices = await connectToBoth('mqtt', subscribe);
      const workers = await connectToBoth('amqp', openChannel);
      await devices[0].client.publishAsync('news', 'first', { qos: 1 });
      for (const { received } of devices) await expect.poll(() => received).toEqual(['first']);
      for (const job of ['first', 'second']) workers[0].sendToQueue('jobs', Buffer.from(job), { persistent: true });
      await workers[0].waitForConfirms();
      expect(`${(await workers[1].get('jobs', { noAck: true })).content}`).toBe('first');

      const [victim, survivor] = devices;
      victim.client.options.reconnectPeriod = 0;
      const closed = once(victim.client, 'close').catch(() => {});
      process.kill((await get(brokerPorts[0], 'status.json')).pid, 'SIGKILL');
      await closed;
      await survivor.client.publishAsync('news', 'while away', { qos: 1 });
      victim.client.options.reconnectPeriod = 100;
      const resumed = new Promise((resolve) => victim.client.once('connect', resolve));
      victim.client.reconnect();
      expect(await resumed).toMatchObject({ sessionPresent: true });
      for (const { received } of devices) await expect.poll(() => received).toContain('while away');
      const jobs = [];
      await (await openChannel()).consume('jobs', ({ content }) => jobs.push(`${content}`), { noAck: true });
      await expect.poll(() => jobs).toContain('second');
    }),
);

/** Starts the processes in a process group of their own, and waits until they are ready. */
async function runManual(cwd: string): Promise<AsyncDisposable> {
  const page = await readFile(
    join(import.meta.dirname, '../../../docs/reference/operations/cluster-operations.md'),
    'utf8',
  );
  const section = page.split(/^## /m).find((text) => text.startsWith('Machines with many cores\n')) ?? '';
  const [yaml, script] = [...section.matchAll(/^```\w+\n(.*?)^```$/gms)].map(([, code]) =>
    code.replaceAll(/\b\d{4}\b/g, (port) => `${ports[MANUAL_PORTS.indexOf(Number(port))]}`),
  );
  await writeFile(join(cwd, 'robust.yaml'), yaml);
  const env = { ...process.env, PATH: `${dirname(BIN)}:${process.env.PATH}` };
  // the shell kills its group when its input closes, so no node survives a test runner that is killed
  const shell = spawn('sh', ['-c', `${script}read -r _; kill -9 0`], {
    cwd,
    env,
    detached: true,
    stdio: ['pipe', 'ignore', 'pipe'],
  });
  const closed = once(shell, 'close');
  let log = '';
  shell.stderr.on('data', (text) => (log += text));
  const kill = async (): Promise<void> => {
    shell.stdin.destroy();
    await closed;
  };
  try {
    for (const port of [memberPort, ...brokerPorts])
      await expect.poll(() => get(port, 'status.json'), { timeout: 60_000 }).toMatchObject({ ready: true });
  } catch (cause) {
    await kill();
    throw new Error(`the nodes did not start:\n${log}`, { cause });
  }
  return { [Symbol.asyncDispose]: kill };
}

async function get(port: number, path: string) {
  return await (await fetch(`http://127.0.0.1:${port}/${path}`)).json();
}

/** Connects clients until each broker has one. @returns a client of each broker */
async function connectToBoth(protocol: string, connect) {
  const countOnFirst = async () => {
    const metrics = await (await fetch(`http://127.0.0.1:${brokerPorts[0]}/metrics`)).text();
    return Number(new RegExp(`^robust_listener_connections\\{.*${protocol}.*\\} (\\d+)$`, 'm').exec(metrics)?.[1]);
  };
  const clients = new Map();
  for (let index = 0; index < MAX_CLIENTS && clients.size < 2; index++) {
    const before = await countOnFirst();
    const client = await connect(index);
    clients.set((await countOnFirst()) > before ? 0 : 1, client);
  }
  expect(clients.size).toBe(2);
  return [clients.get(0), clients.get(1)];
}

async function subscribe(index: number) {
  const options = { clientId: `device-${index}`, clean: false, resubscribe: false, reconnectPeriod: 100 };
  const client = mqtt.connect(`mqtt://127.0.0.1:${mqttPort}`, options);
  onTestFinished(() => void client.end(true));
  const received = [];
  client.on('error', () => {}).on('message', (_topic, payload) => received.push(`${payload}`));
  await client.subscribeAsync('news', { qos: 1 });
  return { client, received };
}

async function openChannel() {
  const connection = await amqp.connect(`amqp://127.0.0.1:${amqpPort}`);
  // every connection ends when its broker is killed
  connection.on('error', () => {});
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue('jobs');
  return channel;
}
