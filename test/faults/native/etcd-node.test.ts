import { execFile } from 'node:child_process';
import { cp, lstat, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connectAsync } from 'mqtt';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { ServerProcess } from '../../support/server-process.ts';
import { type EtcdServer, startEtcd } from '../../support/servers/etcd-server.ts';

const run = promisify(execFile);

let data: string;
let etcd: EtcdServer;
let node: ServerProcess;

beforeEach(async () => {
  data = await mkdtemp(join(tmpdir(), 'robust-etcd-node-'));
  etcd = await startEtcd();
  await start();
});

afterEach(async () => {
  await node.kill();
  await etcd.stop();
  await rm(data, { recursive: true });
});

async function start(): Promise<void> {
  node = new ServerProcess({ data, sets: ['meta.use=etcd', `meta.endpoints=[${etcd.endpoint}]`] });
  await node.ready();
}

async function publish(texts: readonly string[]): Promise<void> {
  const client = await connectAsync(`mqtt://127.0.0.1:${node.ports.mqtt}`, { reconnectPeriod: 0 });
  for (const text of texts) await client.publishAsync('a/b', text, { qos: 1 });
  await client.endAsync();
  const produced = run('kcat', ['-b', `127.0.0.1:${node.ports.kafka}`, '-P', '-t', 'orders']);
  produced.child.stdin?.end(texts.join('\n'));
  await produced;
}

async function read(topic: string): Promise<string[]> {
  const words = ['-C', '-q', '-e', '-o', 'beginning', '-f', '%o %s\n', '-t', topic, '-p', '0'];
  const { stdout } = await run('kcat', ['-b', `127.0.0.1:${node.ports.kafka}`, ...words]);
  return stdout.split('\n').slice(0, -1);
}

test('a node with its metadata in etcd recovers everything after kill -9 of both', async () => {
  await publish(['one', 'two']);
  await node.kill();
  await etcd.kill();
  await etcd.start();
  await start();
  await publish(['three']);
  const all = ['0 one', '1 two', '2 three'];
  expect(await read('mqtt')).toEqual(all);
  expect(await read('orders')).toEqual(all);
});

test('a node serves its open topics while etcd is down, reports not ready, and recovers automatically', async () => {
  await publish(['one']);
  await etcd.kill();
  const isReady = async () => (await fetch(`http://127.0.0.1:${node.ports.admin}/readyz`)).ok;
  while (await isReady()) await sleep(50);
  await publish(['two']);
  await etcd.start();
  while (!(await isReady())) await sleep(50);
  await publish(['three']);
  expect(await read('mqtt')).toEqual(['0 one', '1 two', '2 three']);
});

test('a second process with the id of a running node exits, and the first keeps serving', async () => {
  await publish(['one']);
  await cp(data, `${data}-clone`, { recursive: true, filter: async (path) => !(await lstat(path)).isSocket() });
  const second = new ServerProcess({
    data: `${data}-clone`,
    sets: ['meta.use=etcd', `meta.endpoints=[${etcd.endpoint}]`],
  });
  try {
    await expect(second.ready()).rejects.toThrow('NODE_TWICE');
  } finally {
    await second.kill();
    await rm(`${data}-clone`, { recursive: true });
  }
  await publish(['two']);
  expect(await read('orders')).toEqual(['0 one', '1 two']);
});
