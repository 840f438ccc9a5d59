import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { connectAsync } from 'mqtt';
import { ServerProcess } from '../../support/server-process.ts';

/** Starts a real node, with a Kafka producer continuously writing to `orders` and an MQTT client to `sensors/+`. */
export async function startBusyNode(sets: readonly string[] = []) {
  const data = await mkdtemp(join(tmpdir(), 'robust-dashboard-'));
  const server = new ServerProcess({ data, sets });
  await server.ready();
  const { ports } = server;
  const url = `http://127.0.0.1:${ports.admin}/`;
  const api = async (path: string, body?: object, method = body ? 'POST' : 'GET') => {
    const sent = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    return (await fetch(`${url}api/v1/${path}`, { method, ...sent })).json();
  };
  await api('topics', { name: 'orders', settings: { shards: 3, segment: { bytes: '32KiB' } } });
  const kafka = new Kafka({ clientId: 'shop', brokers: [`127.0.0.1:${ports.kafka}`], logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  const mqtt = (options: object) => connectAsync(`mqtt://127.0.0.1:${ports.mqtt}`, options);
  const sensor = await mqtt({ clientId: 'sensor-1' });
  await sensor.subscribeAsync(['sensors/#', 'orders']);
  let isStopping = false;
  const order = (id: number) => ({
    key: `customer-${id % 50}`,
    value: JSON.stringify({ id, items: ['tea', 'cups'], total: id % 90 }),
  });
  const load = (async () => {
    for (let round = 0; !isStopping; round++) {
      await producer.send({ topic: 'orders', messages: Array.from({ length: 30 }, (_, i) => order(30 * round + i)) });
      await sensor.publishAsync(`sensors/${round % 4}`, `${20 + (round % 7)}`, { qos: 1 });
      await sleep(100);
    }
  })();
  const stop = async () => {
    isStopping = true;
    try {
      await load;
    } finally {
      await Promise.all([producer.disconnect(), sensor.endAsync(true), server.kill()]);
      await rm(data, { recursive: true });
    }
  };
  return { url, ports, api, kafka, producer, mqtt, stop };
}
