import { systemClock } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import mqtt from 'mqtt';
import { afterEach, expect, test } from 'vitest';
import { freePorts } from '../../../test/support/free-port.ts';
import { Cluster } from './cluster.ts';

const cluster = new Cluster();
afterEach(() => cluster.close());

const STEPS = 100;
const PAIRS = 3;
const CONCURRENT_PUBLISHES = 5;

/** Starts a writer and a reader that each connect to any available node. */
async function startPair(name, nodes) {
  const connect = (clientId, first) => {
    const servers = [...nodes.slice(first), ...nodes.slice(0, first)].map(({ port }) => ({
      host: '127.0.0.1',
      port,
      protocol: 'mqtt',
    }));
    const session = { clean: false, properties: { sessionExpiryInterval: 600 } };
    return mqtt.connectAsync({ ...session, servers, clientId, protocolVersion: 5, reconnectPeriod: 20 });
  };
  const writer = await connect(`writer${name}`, name);
  const reader = await connect(`reader${name}`, (name + 1) % nodes.length);
  const pair = { clients: [writer, reader], stored: [], seen: [], isOver: false, done: Promise.resolve() };
  for (const client of pair.clients) client.on('error', () => {});
  reader.on('message', (_topic, payload) => pair.seen.push(Number(payload)));
  await reader.subscribeAsync(`${name}`, { qos: 2 });
  const write = async (from) => {
    for (let at = from; !pair.isOver; at += CONCURRENT_PUBLISHES)
      // MQTT.js rejects a publish made just as the connection breaks
      await writer.publishAsync(`${name}`, `${at}`, { qos: 2 }).then(
        () => pair.stored.push(at),
        () => {},
      );
  };
  pair.done = Promise.all(Array.from({ length: CONCURRENT_PUBLISHES }, (_, from) => write(from)));
  return pair;
}

test('QoS 2 is exactly once while shards move, connections break and nodes are killed', async () => {
  const nodes = [];
  // reserve the ports, because clients keep dialling a killed node and must not reach another test's broker there
  const ports = await freePorts(3);
  for (const [at, port] of ports.entries()) nodes.push(await cluster.start(at + 1, { settings: { port } }));
  const pairs = await Promise.all(Array.from({ length: PAIRS }, (_, name) => startPair(name, nodes)));
  const random = new SeededRandom(1);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  for (let step = 0; step < STEPS; step++) {
    const victim = step % 50 < 25 ? undefined : nodes[Math.floor(step / 50)];
    if (step % 50 === 25) await victim.kill();
    if (step % 50 === 49) {
      const at = nodes.indexOf(victim);
      nodes[at] = await cluster.start(at + 1, { settings: { port: ports[at] } });
    }
    const { storage } = nodes[2];
    const topic = pick([...storage.topics()]);
    // a move to a dead node fails
    await storage.moveShard(topic, Math.floor(random.next() * topic.shards), pick([1, 2, 3])).catch(() => {});
    if (step % 5 === 0) pick(pick(pairs).clients).stream.destroy();
    await new Promise((resolve) => systemClock.timer(random.next() * 30, resolve));
  }
  for (const pair of pairs) pair.isOver = true;
  for (const { done, stored, seen, clients } of pairs) {
    await done;
    await expect.poll(() => stored.filter((at) => !seen.includes(at)), { timeout: 60_000 }).toEqual([]);
    expect(new Set(seen).size).toBe(seen.length);
    for (const client of clients) await client.endAsync(true);
  }
}, 180_000);
