/** Producers fill all disks, and an operator frees space. The nodes have the default settings. */
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Kafka, logLevel } from 'kafkajs';
import { describe, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { SERVICE_RETURNS_MS } from '../../support/service-returns.ts';
import { until } from '../../support/wait.ts';
import { DiskFiller } from '../chaos/disk-filler.ts';
import { Client } from '../crash/transactions/client.ts';
import { socketsTo } from '../crash/transactions/sockets.ts';
import { takeLastByte, waitForBallast } from './last-byte.ts';

const run = promisify(execFile);
const MiB = 2 ** 20;

describe.each([
  ['one node', 'local'],
  ['three nodes', 'journal'],
])('writes resume on %s', { timeout: 240_000 }, (_, engine) => {
  test('when retention.ms is lowered, and a retry after a restart is still a duplicate', async () => {
    const { nodes, logs, resumesAfter } = await start(engine);
    await logs.fill();
    await resumesAfter(() => logs.lowerRetention({ ms: 1000 }));
    await killAndStart(nodes);
    await logs.expectDuplicates();
  });

  test('when retention.bytes is lowered after kill -9', async () => {
    const { nodes, logs, resumesAfter } = await start(engine);
    await logs.fill();
    await killAndStart(nodes);
    await logs.fill();
    await resumesAfter(() => logs.lowerRetention({ bytes: MiB }));
    await logs.expectDuplicates();
  });

  test('when the topic is deleted', async () => {
    const { logs, resumesAfter } = await start(engine);
    await logs.fill();
    await resumesAfter(() => logs.deleteTopic());
  });

  test('when a transaction that began before the other records ends, and the records are deleted', async () => {
    const { nodes, logs, resumesAfter } = await start(engine);
    const { topic } = logs;
    const kafka = new Kafka({ brokers: [`127.0.0.1:${nodes.port('kafka')}`], logLevel: logLevel.NOTHING });
    const [admin, producer] = [kafka.admin(), kafka.producer({ transactionalId: 'open', transactionTimeout: 600_000 })];
    await Promise.all([admin.connect(), producer.connect()]);
    onTestFinished(async () => void (await Promise.all([admin.disconnect(), producer.disconnect()])));
    const partitions = (await admin.fetchTopicOffsets(topic)).map(({ partition }) => ({ partition, offset: '-1' }));
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: partitions.map(({ partition }) => ({ partition, value: 'first' })) });
    await logs.fill();
    await resumesAfter(async () => {
      await abortTransaction(nodes, 'open');
      await until('DeleteRecords', () => admin.deleteTopicRecords({ topic, partitions }).then(() => true));
    });
  });

  test('when retention.ms is lowered after another program has taken the last byte', async () => {
    const { nodes, logs, resumesAfter } = await start(engine);
    await logs.fill();
    await Promise.all(nodes.ids.map((id) => nodes.node(id).pause()));
    for (const id of nodes.ids) await takeLastByte(join(nodes.diskOf(id), 'other'));
    for (const id of nodes.ids) nodes.node(id).resume();
    await resumesAfter(() => logs.lowerRetention({ ms: 1000 }));
  });

  test('when retention.ms is lowered after a start without a free byte', async () => {
    const { nodes, logs, resumesAfter } = await start(engine);
    await logs.fill();
    await nodes.kill();
    for (const id of nodes.ids) await takeLastByte(join(nodes.diskOf(id), 'other'));
    await killAndStart(nodes);
    await resumesAfter(() => logs.lowerRetention({ ms: 1000 }));
  });

  test('when the disks grow', async () => {
    const { nodes, logs, resumesAfter } = await start(engine);
    await logs.fill();
    await resumesAfter(async () => {
      for (const id of nodes.ids) await run('mount', ['-o', 'remount,size=600m', nodes.diskOf(id)]);
    });
    await logs.waitUntilServed();
  });
});

async function start(engine: string) {
  const folder = await mkdtemp(join(tmpdir(), 'robust-full-'));
  const prepare = async (disk: string): Promise<void> => {
    await mkdir(disk);
    await run('mount', ['-t', 'tmpfs', '-o', 'size=280m', 'tmpfs', disk]);
  };
  const nodes = new ClusterNodes({ folder, sets: [], prepare });
  onTestFailed(() => console.error(nodes.log));
  onTestFinished(async () => {
    await nodes.close();
    for (const id of nodes.ids) await run('umount', ['-l', nodes.diskOf(id)]);
    await rm(folder, { recursive: true });
  });
  await (engine === 'journal' ? nodes.begin() : nodes.beginAlone());
  for (const id of nodes.ids) await waitForBallast(nodes.dataOf(id));
  const [logs, orders] = await Promise.all(['logs', 'orders'].map((name) => DiskFiller.create(nodes, name, engine)));
  await orders.waitUntilServed();
  const resumesAfter = async (remedy: () => Promise<void>): Promise<void> => {
    const since = performance.now();
    await remedy();
    await orders.waitUntilServed();
    const ms = Math.round(performance.now() - since);
    console.log(`writes resumed after ${ms} ms`);
    expect(ms).toBeLessThan(SERVICE_RETURNS_MS);
  };
  return { nodes, logs, resumesAfter };
}

/** The coordinator moves if its disk fills first. kafkajs cannot follow it, because it never retries EndTxn. */
async function abortTransaction(nodes: ClusterNodes, transactionalId: string): Promise<void> {
  const client = new Client(socketsTo(() => nodes.ids.map((id) => nodes.portsOf(id).kafka)));
  onTestFinished(() => client.close());
  const { transactionStates } = await client.ask('DescribeTransactions', { transactionalIds: [transactionalId] });
  const [{ transactionState, producerId, producerEpoch }] = transactionStates;
  expect(transactionState).toBe('Ongoing');
  await client.ask('EndTxn', { transactionalId, producerId, producerEpoch, committed: false });
}

async function killAndStart(nodes: ClusterNodes): Promise<void> {
  await nodes.kill();
  await Promise.all(nodes.ids.map((id) => nodes.start(id)));
}
