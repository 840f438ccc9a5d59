/** Retention asks the sessions of all nodes. */

import { encodeBatch, systemClock } from '@robustmq/core';
import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, onTestFinished, test, vi } from 'vitest';
import { readAll } from '../../../core/test/storage/harness.ts';
import { PersistentSession } from '../src/session/persistent-session.ts';
import { sessionRecord } from '../src/session/records.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';

const DAY = 86_400_000;
const SESSION = { clean: false, properties: { sessionExpiryInterval: 30 * 86_400 } };
const eventually = (query) => expect.poll(query, { timeout: 30_000 });
const shardOf = ({ storage }) => storage.shard(storage.topic('mqtt'), 0);
const record = (name, value) => ({ timestamp: Date.now(), key: Buffer.from(name), value: Buffer.from(value) });
const stored = (node) => () => readAll(shardOf(node)).catch(() => undefined);

async function start(size, retentionMs) {
  const cluster = new Cluster();
  onTestFinished(() => cluster.close());
  const clock = { ...systemClock, shift: 0, wall: () => systemClock.wall() + clock.shift };
  const options = { storageClock: clock, defaults: { retention: { ms: retentionMs, bytes: -1 } } };
  const nodes = [];
  for (let id = 1; id <= size; id++) nodes.push(await cluster.start(id, options));
  await nodes[0].storage.createTopic('mqtt');
  return { cluster, clock, nodes };
}

/** The session is on node 2, and the shard on node 1. */
async function sleepOnOtherNode(retentionMs) {
  const { cluster, clock, nodes } = await start(3, retentionMs);
  const [first, second, third] = nodes;
  await cluster.own('pump', second);
  await cluster.own('any', first, 'mqtt');
  const device = await Peer.connect(third.port, 'pump', SESSION);
  await device.subscribe('commands/pump');
  await device.leave();
  await eventually(() => cluster.stored('pump', second)).toContain('"away"');
  await shardOf(first).append([encodeBatch([record('other', 'x'.repeat(1000)), record('commands/pump', 'start')])]);
  return { cluster, clock, nodes };
}

test("a session's message stays while its node is unreachable, and through failovers", {
  timeout: 120_000,
}, async () => {
  const { cluster, clock, nodes } = await sleepOnOtherNode(7 * DAY);
  const [first, second, third] = nodes;
  const { call } = first.link;
  first.link.call = (node, service, ...rest) =>
    service === 'mqtt.owed' ? Promise.reject(new Error('unreachable')) : call(node, service, ...rest);
  clock.shift = 9 * DAY;
  const held = () => servicesOf(first.storage).readers.held.list();
  await eventually(held).toMatchObject([{ reader: 'readers whose state cannot be read' }]);
  expect(await stored(first)()).toHaveLength(2);
  await second.kill();
  first.link.call = call;
  await eventually(stored(first)).toEqual(['1:start']);
  await first.kill();
  await eventually(() => shardOf(third).owner).toBe(3);
  await cluster.own('pump', third);
  const device = await Peer.connect(third.port, 'pump', SESSION);
  expect(device.connack.sessionPresent).toBe(true);
  expect(await device.atLeast(1)).toEqual(['start']);
});

test('a written retention ends a session on another node', { timeout: 120_000 }, async () => {
  const { clock, nodes } = await sleepOnOtherNode(DAY);
  clock.shift = 2 * DAY;
  await eventually(stored(nodes[0])).toEqual([]);
  expect((await Peer.connect(nodes[2].port, 'pump', SESSION)).connack.sessionPresent).toBe(false);
});

test('a written retention ends a slow client on a third node, and spares one whose stored position is old', {
  timeout: 120_000,
}, async () => {
  const { cluster, clock, nodes } = await start(3, DAY);
  const [first, second, third] = nodes;
  for (const id of ['slow', 'quick']) await cluster.own(id, second);
  await cluster.own('any', first, 'mqtt');
  const checkpoints = vi.spyOn(PersistentSession.prototype, 'checkpoint').mockImplementation(() => {});
  onTestFinished(() => checkpoints.mockRestore());
  const [slow, quick] = await Promise.all(['slow', 'quick'].map((id) => Peer.connect(third.port, id, SESSION)));
  for (const device of [slow, quick]) await device.subscribe('commands');
  await shardOf(first).append([encodeBatch([record('commands', 'start')])]);
  await slow.next();
  await quick.take(1);
  quick.send({ cmd: 'pingreq' });
  await quick.next();
  clock.shift = 2 * DAY;
  await eventually(stored(first)).toEqual([]);
  expect(await slow.next()).toMatchObject({ cmd: 'disconnect', reasonCode: 0x97 });
  await quick.leave();
  const isPresent = async (id) => (await Peer.connect(first.port, id, SESSION)).connack.sessionPresent;
  expect([await isPresent('slow'), await isPresent('quick')]).toEqual([false, true]);
});

test('each of more sleeping sessions than fit in one answer keeps its message', { timeout: 240_000 }, async () => {
  const cluster = new Cluster();
  onTestFinished(() => cluster.close());
  const clock = { ...systemClock, shift: 0, wall: () => systemClock.wall() + clock.shift };
  const defaults = { retention: { ms: 7 * DAY, bytes: -1 } };
  const options = { storageClock: clock, defaults, tuning: { internalShards: 1 } };
  const before = await cluster.start(1, options);
  await before.storage.createTopic('mqtt');
  const sessions = before.storage.shard(await before.storage.internalTopic('__sessions'), 0);
  const [count, away, expiry] = [25_000, Date.now(), 30 * 86_400];
  for (let from = 0; from < count; from += 1000) {
    const ids = Array.from({ length: 1000 }, (_, at) => `d${from + at}`);
    const session = { due: away + expiry * 1000, expiry, away, next: [], sent: [] };
    const rows = ids.map((id) => sessionRecord(id, { ...session, filters: [{ filter: `to/${id}`, qos: 1 }] }));
    await sessions.append([
      encodeBatch(rows.map(({ key, value }) => ({ timestamp: away, key: Buffer.from(key), value }))),
    ]);
    await shardOf(before).append([
      encodeBatch(ids.flatMap((id) => [record(`to/${id}`, 'owed'), record(`from/${id}`, 'x'.repeat(50))])),
    ]);
  }
  await before.stop();
  const node = await cluster.start(1, options);
  clock.shift = 9 * DAY;
  await expect.poll(async () => (await stored(node)())?.length, { timeout: 120_000, interval: 1000 }).toBe(count);
  expect((await stored(node)()).every((one) => one.endsWith(':owed'))).toBe(true);
});
