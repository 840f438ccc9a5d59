/** Offline MQTT sessions on a real node, when the log changes under their index. */
import { execFile } from 'node:child_process';
import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { decodeRecords, forEachBatch } from '@robustmq/core';
import { NAME_INDEX_TOPIC } from '@robustmq/core/internal/broker';
import { CompressionTypes, Kafka, logLevel } from 'kafkajs';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Watcher } from '../../../../test/support/bridge-site.ts';
import { ClusterNodes } from '../../../../test/support/cluster-nodes.ts';
import { KafkaWire } from '../../../../test/support/kafka-wire.ts';
import { BIN } from '../../../../test/support/server-process.ts';
import { indexMetric, SleepingFleet } from '../../../../test/support/sleeping-fleet.ts';
import { until } from '../../../../test/support/wait.ts';

async function startNode(more = []) {
  const folder = await mkdtemp(join(tmpdir(), 'robust-sleeping-'));
  const snapshots = join(folder, 'snapshots');
  const nodes = new ClusterNodes({ folder, sets: [`snapshots.dir=${snapshots}`, 'storage.internalShards=1', ...more] });
  onTestFinished(() => nodes.close().then(() => rm(folder, { recursive: true })));
  await nodes.beginAlone();
  return { nodes, snapshots, ports: nodes.portsOf(1) };
}

/** Starts a node whose devices are owed messages, and waits until it has stored their index. */
async function start(sets = []) {
  const { nodes, snapshots, ports } = await startNode(sets);
  const fleet = new SleepingFleet();
  const describeIndex = () => nodes.admin(1, 'GET', `topics/${NAME_INDEX_TOPIC}`);
  const send = async () => {
    await fleet.send(ports.kafka);
    await until('the index', async () => (await describeIndex()) && (await indexMetric(ports, 'lag_seconds')) === 0);
  };
  const wake = async () => expect(Math.min(...(await fleet.wake(ports)))).toBeGreaterThan(0);
  await nodes.admin(1, 'POST', 'topics', { name: 'mqtt' });
  await fleet.subscribe(ports.mqtt);
  await send();
  return { nodes, ports, fleet, snapshots, data: nodes.dataOf(1), describeIndex, send, wake };
}

/** The commands of the first device, as a Kafka consumer reads them. */
async function consume(port) {
  const wire = await KafkaWire.open(port);
  const all = [];
  for (let from = 0, end = 1; from < end; from = (all.at(-1)?.offset ?? end) + 1) {
    const { records, highWatermark } = await wire.fetch('mqtt', 0, from, 8 << 20);
    forEachBatch(records, (_, at) => void all.push(...decodeRecords(records, {}, at)));
    end = highWatermark;
  }
  wire.close();
  const text = (bytes) => Buffer.from(bytes).toString();
  return all.flatMap(({ key, value }) => (text(key) === 'dev/0/cmd' ? text(value) : []));
}

describe('a sleeping device gets all its messages through the index', { timeout: 180_000 }, () => {
  test('after the restore of a snapshot, which leaves the index out', async () => {
    const { nodes, ports, fleet, snapshots, data, describeIndex, send, wake } = await start();
    await nodes.admin(1, 'POST', 'snapshots', { name: 'first' });
    const owed = [...fleet.owed];
    await send();
    await nodes.kill();
    await rm(data, { recursive: true });
    await promisify(execFile)(BIN, ['snapshot', 'restore', 'first', '--dir', snapshots, '--data', data]);
    fleet.owed = owed;
    await nodes.start(1);
    await expect(describeIndex()).rejects.toThrow('404');
    await fleet.send(ports.kafka);
    await fleet.wake(ports);
    await send();
    await wake();
  });

  test('after a return to a copy of the data directory, which reuses offsets', async () => {
    const { nodes, fleet, data, send, wake } = await start();
    await nodes.kill();
    await cp(data, `${data}-copy`, { recursive: true });
    const owed = [...fleet.owed];
    await nodes.start(1);
    await send();
    await nodes.kill();
    await rm(data, { recursive: true });
    await cp(`${data}-copy`, data, { recursive: true });
    fleet.owed = owed;
    await nodes.start(1);
    await send();
    await wake();
  });

  test('after a restart has emptied a memory topic, and after the topic is deleted and created again', async () => {
    const { nodes, fleet, send, wake } = await start([
      'engines.ram={use: memory}',
      'topics=[{match: mqtt, engine: ram}]',
    ]);
    await nodes.kill();
    await nodes.start(1);
    fleet.owed = [];
    await send();
    await wake();
    await nodes.admin(1, 'DELETE', 'topics/mqtt');
    await nodes.admin(1, 'POST', 'topics', { name: 'mqtt' });
    await send();
    await wake();
  });

  test('after compaction, before and after a restart', async () => {
    const { nodes, ports, fleet, send, wake } = await start([
      'storage.maintenanceIntervalMs=100',
      'defaults.segment.bytes=16KiB',
    ]);
    for (const isRestarted of [false, true]) {
      await send();
      await nodes.admin(1, 'PATCH', 'topics/mqtt', { settings: { cleanup: 'compact', minDirtyRatio: 0 } });
      // rolls the segment of the last command
      const client = await Watcher.open(ports.mqtt);
      await client.publish('other', 'x').finally(() => client.close());
      await until('compaction', async () => (await consume(ports.kafka)).length === 1);
      await nodes.admin(1, 'PATCH', 'topics/mqtt', { settings: { cleanup: 'delete' } });
      fleet.owed = fleet.owed.slice(-1);
      if (isRestarted) await nodes.kill().then(() => nodes.start(1));
      await send();
      await wake();
    }
  });

  test('except those of a segment whose loss was accepted', async () => {
    const { nodes, ports, fleet, data, send, wake } = await start(['defaults.segment.bytes=64KiB']);
    await send();
    await nodes.stop(1);
    const files = (await readdir(data, { recursive: true })).filter((name) => /segments\/.*\.log$/.test(name));
    for (const name of files) {
      const bytes = await readFile(join(data, name));
      // the key, the value's length and the value of the sixth command, whose batch ends the index's first run
      if (bytes.includes('dev/0/cmd\x026')) await writeFile(join(data, name), bytes.fill(0));
    }
    await nodes.start(1);
    await nodes.command(1, 'topic', 'recover', 'mqtt', '--accept-loss');
    fleet.owed = await consume(ports.kafka);
    expect(fleet.owed).not.toContain('6');
    expect(fleet.owed).toContain('16');
    await send();
    await wake();
  });

  test('that a mirror has copied', async () => {
    const source = await startNode();
    await source.nodes.admin(1, 'POST', 'topics', { name: 'mqtt' });
    const { nodes, ports } = await startNode([
      `sources.old={servers: ["127.0.0.1:${source.ports.kafka}"], topics: [mqtt]}`,
    ]);
    await until('the mirror', async () => (await nodes.admin(1, 'GET', 'topics/mqtt')) !== '');
    const fleet = new SleepingFleet();
    await fleet.subscribe(ports.mqtt);
    await fleet.send(source.ports.kafka);
    await until('the copy', async () => (await consume(ports.kafka)).length === fleet.owed.length);
    await nodes.command(1, 'mirror', 'promote', 'mqtt');
    await fleet.send(ports.kafka);
    await until('the index', async () => (await indexMetric(ports, 'lag_seconds')) === 0);
    expect(Math.min(...(await fleet.wake(ports)))).toBeGreaterThan(0);
  });

  test('from compressed Kafka transactions that were indexed while open, unless they were aborted', async () => {
    const { ports, fleet, send, wake } = await start();
    const kafka = new Kafka({
      brokers: [`127.0.0.1:${ports.kafka}`],
      connectionTimeout: 60_000,
      logLevel: logLevel.NOTHING,
    });
    const producer = kafka.producer({ transactionalId: 'commands' });
    await producer.connect();
    for (const outcome of ['abort', 'commit', 'abort']) {
      const transaction = await producer.transaction();
      const messages = fleet.names.map((key) => ({ key, value: outcome }));
      await transaction.send({ topic: 'mqtt', messages, compression: CompressionTypes.GZIP });
      if (outcome === 'commit') fleet.owed.push(outcome);
      await send();
      await transaction[outcome]();
    }
    await producer.disconnect();
    await wake();
  });
});
