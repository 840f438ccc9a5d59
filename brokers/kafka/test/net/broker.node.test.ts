import { type Counter, type Logger, type Metrics, noopMetrics } from '@robustmq/core';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { afterEach, describe, expect, it } from 'vitest';
import type { KafkaSettings } from '../../src/index.ts';
import { makeBatch } from '../support/batch.ts';
import { RawClient } from '../support/raw-client.ts';
import { fetchOne, produceTo } from '../support/requests.ts';
import { runBroker } from '../support/run-broker.ts';

const closers: (() => unknown)[] = [];

afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

/** Metrics that a test can read. */
function readableMetrics() {
  const gauges = new Map<string, () => number>();
  const counters = new Map<string, Counter>();
  const metrics: Metrics = {
    ...noopMetrics,
    gauge: (name, _, read) => void gauges.set(name, read),
    counter: (name, _, labels) => {
      const counter = { value: 0 };
      counters.set(`${name}${labels === undefined ? '' : JSON.stringify(labels)}`, counter);
      return counter;
    },
  };
  return { metrics, gauge: (name: string) => gauges.get(name)?.() ?? -1, counters };
}

async function run(settings: Partial<KafkaSettings> = {}, memory = new MemoryShare('in flight', 256 * 1024 * 1024)) {
  const observed = readableMetrics();
  const running = await runBroker(settings, { metrics: observed.metrics, memory });
  closers.push(() => running.broker.close());
  const connect = async (): Promise<RawClient> => {
    const client = await RawClient.connect(running.port);
    closers.push(() => client.close());
    return client;
  };
  return { ...running, ...observed, connect };
}

describe('the Kafka listener', () => {
  it('binds the port it reports, and names the setting when binding fails', async () => {
    const { port, broker } = await run();
    expect(broker.listeners()).toMatchObject([
      { protocol: 'kafka', host: '127.0.0.1', port, setting: 'brokers.kafka.port' },
    ]);
    await expect(runBroker({ port })).rejects.toMatchObject({
      code: 'PORT_IN_USE',
      hint: expect.stringContaining('brokers.kafka.port'),
    });
  });

  it('logs one line for a repeatedly refused client, whatever its source port', async () => {
    const lines: { clientId?: string; why?: string }[] = [];
    const keep = (fields: object): void => void lines.push(fields);
    const logger: Logger = { debug: () => {}, info: keep, warn: keep, error: keep, child: () => logger };
    const { broker, port } = await runBroker({}, { logger });
    closers.push(() => broker.close());
    for (let i = 0; i < 20; i++) {
      const old = await RawClient.connect(port);
      const unknownVersion = old.encode(3, 0, { topics: [] });
      unknownVersion.writeInt16BE(99, 6);
      old.socket.write(unknownVersion);
      await old.closed;
    }
    expect(lines).toEqual([{ clientId: 'core-test', why: expect.stringContaining('version 99 of Metadata') }]);
  });

  it.each([
    ['its own limit', { maxConnections: 1 }, Buffer.of()],
    [
      'a load balancer in front of it',
      { maxConnections: 1, proxyProtocol: true },
      // a PROXY header with the client address 10.0.0.1:1234
      Buffer.from('\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\x0a\0\0\x01\x7f\0\0\x01\x04\xd2\x23\x84', 'latin1'),
    ],
  ])('serves consecutive clients on a listener with %s', async (_, settings, header) => {
    const { broker } = await runBroker({ listeners: [{ host: '127.0.0.1', port: 0, ...settings }] });
    closers.push(() => broker.close());
    for (let i = 0; i < 3; i++) {
      const client = await RawClient.connect(broker.listeners()[0]?.port ?? 0);
      client.socket.write(header);
      client.send(18, 0, {});
      expect((await client.frame()).length).toBeGreaterThan(10);
      client.socket.end();
      await client.closed;
    }
  });

  it('closes connections over the limit, and accepts new ones once below it', async () => {
    const { connect } = await run({ maxConnections: 2 });
    const first = await connect();
    await connect();
    const third = await connect();
    await third.closed;
    first.send(18, 0, {});
    await first.frame();
    first.close();
    await first.closed;
    for (;;) {
      const next = await connect();
      next.send(18, 0, {});
      const answered = await next.frame().then(
        () => true,
        () => false,
      );
      if (answered) break;
    }
  });

  it('gives clients the advertised address, or else the one they connected to', async () => {
    const addressOf = async (settings: Partial<KafkaSettings>) => {
      const { connect, port } = await run(settings);
      const client = await connect();
      client.send(3, 1, { topics: [] });
      const frame = await client.frame();
      const length = frame.readInt16BE(16);
      return { host: frame.toString('utf8', 18, 18 + length), port: frame.readInt32BE(18 + length), bound: port };
    };
    expect(await addressOf({ advertised: 'kafka.example.org:19092' })).toMatchObject({
      host: 'kafka.example.org',
      port: 19092,
    });
    expect(await addressOf({ advertised: '[::1]:9' })).toMatchObject({ host: '::1', port: 9 });
    const own = await addressOf({ host: '0.0.0.0' });
    expect(own).toEqual({ host: '127.0.0.1', port: own.bound, bound: own.bound });
  });

  it('answers in-flight requests before it drains, and drops the rest when it closes', async () => {
    const { broker, storage, connect } = await run();
    const topic = await storage.createTopic('t');
    let openGate = (): void => {};
    storage.shard(topic, 0).gate = new Promise((resolve) => {
      openGate = resolve;
    });
    const busy = await connect();
    const idle = await connect();
    idle.send(18, 0, {});
    await idle.frame();
    busy.send(0, 7, produceTo('t'));
    while (storage.shard(topic, 0).given.length === 0) await new Promise((resolve) => setImmediate(resolve));
    const drained = broker.drain();
    await idle.closed;
    await expect(RawClient.connect(broker.listeners()[0]?.port ?? 0)).rejects.toMatchObject({ code: 'ECONNREFUSED' });
    openGate();
    await busy.frame();
    await busy.closed;
    await drained;
  });

  it('ends waiting fetches when it closes', async () => {
    const { broker, storage, connect } = await run();
    await storage.createTopic('t');
    const client = await connect();
    client.send(1, 11, fetchOne('t', 0, { maxWaitMs: 60_000 }));
    while (storage.waiting === 0) await new Promise((resolve) => setImmediate(resolve));
    await broker.close();
    await client.closed;
    expect(storage.waiting).toBe(0);
  });
});

describe('a client that never reads', () => {
  it.each([200_000, 20_000_000])('holds bounded output and blocks no other client (own limit %d)', async (own) => {
    const { storage, connect, gauge, memory } = await run({
      maxOutputBytesPerConnection: own,
      maxResponseBytes: 1024 * 1024,
    });
    const topic = await storage.createTopic('t');
    const batch = makeBatch({ payload: 100_000 });
    for (let i = 0; i < 20; i++) await storage.shard(topic, 0).append([Buffer.from(batch)]);
    const request = fetchOne('t', 0, { maxBytes: 10_000_000, partitionMaxBytes: 10_000_000 });
    const stalledClients = await Promise.all(Array.from({ length: 5 }, connect));
    for (const client of stalledClients) {
      client.socket.pause();
      for (let i = 0; i < 200; i++) client.send(1, 11, request);
    }
    const reader = await connect();
    let largest = 0;
    for (let i = 0; i < 50; i++) {
      reader.send(1, 11, request);
      reader.send(0, 7, produceTo('t'));
      await reader.frame();
      await reader.frame();
      largest = Math.max(largest, gauge('robust_kafka_output_bytes'));
    }
    // the shared limit, plus one minimum-size fetch (here one batch) per connection
    expect(largest).toBeLessThan(1024 * 1024 + 6 * 200_000);
    expect(memory.peak).toBeLessThan(5 * 200 * 200);
    for (const client of stalledClients) client.close();
    await Promise.all(stalledClients.map((client) => client.closed));
    while (gauge('robust_kafka_connections') > 1) await new Promise((resolve) => setImmediate(resolve));
    expect(gauge('robust_kafka_output_bytes')).toBe(0);
  });
});

describe('a disk that stalls', () => {
  it('bounds what its producers hold in memory, keeps nobody else waiting, and loses nothing', async () => {
    const limit = 2_000_000;
    const { storage, connect, memory } = await run({}, new MemoryShare('in flight', limit));
    const topic = await storage.createTopic('t');
    const shard = storage.shard(topic, 0);
    let openGate = (): void => {};
    shard.gate = new Promise((resolve) => {
      openGate = resolve;
    });
    const batch = makeBatch({ payload: 100_000 });
    const producers = await Promise.all(Array.from({ length: 10 }, connect));
    for (const producer of producers)
      for (let i = 0; i < 10; i++) producer.send(0, 7, produceTo('t', { batch: Buffer.from(batch) }));
    while (memory.waiting === 0) await new Promise((resolve) => setImmediate(resolve));
    const other = await connect();
    for (let i = 0; i < 20; i++) {
      other.send(1, 11, fetchOne('t', 0));
      await other.frame();
    }
    expect(memory.peak).toBeLessThanOrEqual(limit);
    shard.gate = undefined;
    openGate();
    for (const producer of producers) for (let i = 0; i < 10; i++) await producer.frame();
    expect(shard.end).toBe(100);
    expect(memory.peak).toBeLessThanOrEqual(limit);
    expect(memory.used).toBe(0);
  });
});

describe('garbage on the port', () => {
  it('closes that connection, is counted, and affects no other client', async () => {
    const { connect, counters } = await run();
    const good = await connect();
    for (const bytes of ['GET / HTTP/1.1\r\n\r\n', '\x16\x03\x01\x02\x00\x01\x00\x01', 'MQTT'.repeat(100)]) {
      const bad = await connect();
      bad.socket.write(bytes);
      await bad.closed;
    }
    expect(counters.get('robust_kafka_disconnects_total{"reason":"invalid"}')?.value).toBe(3);
    good.send(18, 0, {});
    await good.frame();
  });
});
