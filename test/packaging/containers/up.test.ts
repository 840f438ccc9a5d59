import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connect } from 'amqplib';
import { Kafka, logLevel } from 'kafkajs';
import { connectAsync } from 'mqtt';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { freePort } from '../../support/free-port.ts';

/** Runs `docker/up.sh` as docker/README.md describes, on free ports and with its own volumes. */
const UP = join(import.meta.dirname, '../../../docker/up.sh');
const PROJECT = `robust-up-${process.pid}`;
/** The first start may bootstrap Debian, and packs and installs the server. */
const BUILD_TIMEOUT_MS = 15 * 60_000;
const POLL_OPTIONS = { timeout: 60_000, interval: 500 };

let ports: Record<'MQTT_PORT' | 'KAFKA_PORT' | 'AMQP_PORT' | 'ADMIN_PORT' | 'PROMETHEUS_PORT', string>;
let password: string;
const run = promisify(execFile);
const up = (...words: string[]) =>
  run(UP, words, { env: { ...process.env, ...ports, GRAFANA_IMAGE: 'none', COMPOSE_PROJECT_NAME: PROJECT } });
const textOf = async (port: string, path: string): Promise<string> =>
  (
    await fetch(`http://127.0.0.1:${port}${path}`, { headers: { authorization: `Basic ${btoa(`admin:${password}`)}` } })
  ).text();

beforeAll(async () => {
  const [mqtt, kafka, amqp, admin, prometheus] = await Promise.all(Array.from({ length: 5 }, freePort));
  ports = {
    MQTT_PORT: String(mqtt),
    KAFKA_PORT: String(kafka),
    AMQP_PORT: String(amqp),
    ADMIN_PORT: String(admin),
    PROMETHEUS_PORT: String(prometheus),
  };
  const { stdout } = await up();
  password = readFileSync(join(UP, '../secrets/admin-password'), 'utf8').trim();
  // the next start does not need to build images
  expect(stdout).toMatch(new RegExp(`docker compose -f docker/compose.yaml -p ${PROJECT} up`));
}, BUILD_TIMEOUT_MS);

afterAll(async () => {
  await up('down', '-v');
  for (const kind of ['container', 'volume', 'network']) {
    const all = kind === 'container' ? ['--all'] : [];
    const { stdout } = await run('docker', [kind, 'ls', ...all, '--quiet', '--filter', `name=${PROJECT}`]);
    expect(stdout, `a ${kind} is left`).toBe('');
  }
});

test('the node is ready, and its object store is healthy', async () => {
  await vi.waitFor(async () => expect(await textOf(ports.ADMIN_PORT, '/readyz')).toBe('ok\n'), POLL_OPTIONS);
  expect(JSON.parse(await textOf(ports.ADMIN_PORT, '/status.json')).engines).toContainEqual(
    expect.objectContaining({ instance: 'cold', use: 's3', health: expect.objectContaining({ status: 'ok' }) }),
  );
});

test('a client without a login is refused', async () => {
  await expect(connectAsync(`mqtt://127.0.0.1:${ports.MQTT_PORT}`, { reconnectPeriod: 0 })).rejects.toThrow(/refused/);
  expect((await fetch(`http://127.0.0.1:${ports.ADMIN_PORT}/api/v1/topics`)).status).toBe(401);
});

test('a Kafka client connects through the advertised address, and shares a topic with an MQTT client', async () => {
  const sasl = { mechanism: 'plain', username: 'admin', password } as const;
  const kafka = new Kafka({ brokers: [`127.0.0.1:${ports.KAFKA_PORT}`], sasl, logLevel: logLevel.NOTHING });
  const [admin, producer] = [kafka.admin(), kafka.producer()];
  const mqtt = await connectAsync(`mqtt://admin:${password}@127.0.0.1:${ports.MQTT_PORT}`);
  try {
    await Promise.all([admin.connect(), producer.connect()]);
    const created = await fetch(`http://127.0.0.1:${ports.ADMIN_PORT}/api/v1/topics`, {
      method: 'POST',
      headers: { authorization: `Basic ${btoa(`admin:${password}`)}`, 'content-type': 'application/json' },
      body: JSON.stringify({ name: 'up', settings: { shards: 1 } }),
    });
    expect(created.status).toBe(201);
    const received: string[] = [];
    mqtt.on('message', (_topic, payload) => received.push(payload.toString()));
    await mqtt.subscribeAsync('up', { qos: 1 });
    await producer.send({ topic: 'up', messages: [{ value: 'by Kafka' }] });
    await mqtt.publishAsync('up', 'by MQTT', { qos: 1 });
    await vi.waitFor(() => expect(received).toEqual(['by Kafka', 'by MQTT']), POLL_OPTIONS);
    expect(await admin.fetchTopicOffsets('up')).toMatchObject([{ partition: 0, low: '0', high: '2' }]);
  } finally {
    await Promise.all([admin.disconnect(), producer.disconnect(), mqtt.endAsync()]);
  }
});

test('Prometheus scrapes the node, and has the alerts', async () => {
  const sampleOf = async (query: string): Promise<unknown> => {
    const { data } = JSON.parse(await textOf(ports.PROMETHEUS_PORT, `/api/v1/query?query=${query}`));
    return data.result[0]?.value[1];
  };
  await vi.waitFor(async () => {
    expect(await sampleOf('up{job="robustmq"}')).toBe('1');
    expect(await sampleOf('robust_ready')).toBe('1');
    expect(await textOf(ports.PROMETHEUS_PORT, '/api/v1/rules')).toContain('RobustNotReady');
  }, POLL_OPTIONS);
});

test('AMQP is enabled', async () => {
  const connection = await connect(`amqp://admin:${password}@127.0.0.1:${ports.AMQP_PORT}`);
  const channel = await connection.createChannel();
  expect(await channel.assertQueue('orders')).toMatchObject({ queue: 'orders', messageCount: 0 });
  await connection.close();
});
