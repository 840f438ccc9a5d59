import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SeededRandom } from '@robustmq/core/internal/testing';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { ClusterNodes } from '../support/cluster-nodes.ts';
import { KafkaWire } from '../support/kafka-wire.ts';
import { until } from '../support/wait.ts';
import { AmqpLoad } from './crash/amqp.ts';
import { RocketLoad } from './crash/rocketmq.ts';

const SHARDS = 24;

test('each node of a cluster, including the last, stops with exit code 0 within 30 s while all protocols are in use', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-stop-'));
  const nodes = new ClusterNodes({ folder, sets: [], amqp: true, rocketmq: true });
  const over = new AbortController();
  onTestFinished(async () => {
    over.abort();
    await nodes.kill();
    await rm(folder, { recursive: true, force: true });
  });
  await nodes.begin();
  const ports = nodes.portsOf(3);
  await nodes.admin(3, 'POST', 'topics', { name: 'orders', settings: { shards: SHARDS } });
  const records = Array.from({ length: SHARDS }, (_, shard) => ({ shard, value: 'a' }));
  await until('records', () => nodes.admin(3, 'POST', 'topics/orders/records', { records }).then(() => true));
  const amqp = new AmqpLoad(() => ports.amqp, new SeededRandom(1));
  const rocket = new RocketLoad(() => ports, new SeededRandom(1));
  await Promise.all([amqp.begin(over.signal), rocket.begin(over.signal)]);
  const client = await mqtt.connectAsync({ port: ports.mqtt, host: '127.0.0.1', clientId: 'kept', clean: false });
  client.on('error', () => {}); // expected when its node stops
  const publishing = setInterval(() => client.publish('state/a', 'a', { qos: 1 }), 50);
  over.signal.addEventListener('abort', () => {
    clearInterval(publishing);
    client.end(true);
  });
  await client.subscribeAsync('state/#', { qos: 1 });
  await until('AMQP confirms', () => amqp.counts.confirmed > 0);

  for (const id of nodes.ids) {
    // opening a sealed journal segment needs Meta, which the last node can no longer reach
    if (id === 3) await startFetches(ports.kafka, over.signal);
    const since = performance.now();
    expect(await nodes.node(id).stop(), nodes.node(id).log).toBe(0);
    expect(performance.now() - since, nodes.node(id).log).toBeLessThan(30_000);
  }
}, 120_000);

async function startFetches(port: number, signal: AbortSignal): Promise<void> {
  for (let shard = 0; shard < SHARDS; shard++) {
    const wire = await KafkaWire.open(port);
    signal.addEventListener('abort', () => wire.close());
    wire.fetch('orders', shard, 0, 1024).catch(() => {}); // the node stops before it can answer
  }
}
