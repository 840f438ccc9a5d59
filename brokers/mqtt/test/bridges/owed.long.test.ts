/** Retention asks what bridges are owed. */

import { encodeBatch, silentLogger, systemClock } from '@robustmq/core';
import { readerHoldsOn } from '@robustmq/core/internal/settings';
import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, onTestFinished, test } from 'vitest';
import { readAll } from '../../../../core/test/storage/harness.ts';
import { Link, numbered } from '../../../../test/support/bridge-site.ts';
import { Cluster } from '../cluster.ts';
import { bridgeTo, openClient, openHub } from './helpers.ts';

const DAY = 86_400_000;
const OTHERS = 'x'.repeat(1000);
const eventually = (query) => expect.poll(query, { timeout: 60_000 });
const shardOf = ({ storage }, name = 'mqtt') => storage.shard(storage.topic(name), 0);
const stored = (node, name) => async () =>
  (await readAll(shardOf(node, name)).catch(() => undefined))?.map((one) => one.slice(one.indexOf(':') + 1));
const record = (name, value) => ({ timestamp: Date.now(), key: Buffer.from(name), value: Buffer.from(value) });
const infoOf = ({ broker }) => broker.clients.bridges()[0];
const heldOn = ({ storage }) => servicesOf(storage).readers.held.list();

/** A bridge for `up/#` to a hub that has never been reachable. */
async function open({ size = 1, retentionMs = 7 * DAY, patterns = ['up/#'], own = {}, script = {} } = {}) {
  const [cluster, hub, warnings] = [new Cluster(), await openHub(script), []];
  const link = await Link.open(Number(hub.address.split(':')[1]));
  onTestFinished(() => cluster.close().then(() => link.close()));
  link.cut();
  const clock = { ...systemClock, shift: 0, wall: () => systemClock.wall() + clock.shift };
  const logger = { ...silentLogger, child: () => logger, warn: (fields) => warnings.push(fields) };
  const defaults = { retention: { ms: retentionMs, bytes: -1 } };
  const start = (id, bridges = [{ ...bridgeTo(link.address, 'out', patterns), ...own }]) =>
    cluster.start(id, { storageClock: clock, defaults, logger, settings: { bridges, maxQueuedMessages: 2 } });
  const nodes = [];
  for (let id = 1; id <= size; id++) nodes.push(await start(id));
  await eventually(() => infoOf(nodes[0]).lastError).toBeDefined();
  await nodes[0].storage.createTopic('mqtt');
  const append = (count) =>
    shardOf(nodes[0]).append(numbered(count).map((n) => encodeBatch([record('other', OTHERS), record('up/a', n)])));
  return { cluster, hub, link, clock, nodes, warnings, start, append };
}

test('a bridge keeps its own messages past the seven days and a restart, until they are sent', async () => {
  const { hub, link, clock, nodes, start, append } = await open();
  await append(20);
  await nodes[0].stop();
  clock.shift = 9 * DAY;
  const node = await start(1);
  await eventually(stored(node)).toEqual(numbered(20));
  await eventually(() => heldOn(node)).toMatchObject([{ reader: 'bridge "hub"' }]);
  link.restore();
  await eventually(() => hub.accepted).toEqual(numbered(20));
  await eventually(stored(node)).toEqual([]);
  expect(infoOf(node)).toMatchObject({ skipped: 0, dropped: 0 });
});

test('they stay if the shard, the session and the bridge are on three nodes, and that of the bridge dies', async () => {
  const { cluster, hub, link, clock, nodes, append } = await open({ size: 3 });
  const [first, second, third] = nodes;
  await cluster.own('$bridge/mqtt/hub', second);
  await cluster.own('any', third, 'mqtt');
  await append(20);
  clock.shift = 9 * DAY;
  await eventually(stored(third)).toEqual(numbered(20));
  await first.kill();
  link.restore();
  await eventually(() => hub.accepted).toEqual(numbered(20));
});

test('a node without the bridge in its configuration keeps its messages too', async () => {
  const { cluster, clock, start, append } = await open();
  const other = await start(2, []);
  await cluster.own('any', other, 'mqtt');
  await append(3);
  clock.shift = 9 * DAY;
  await eventually(stored(other)).toEqual(numbered(3));
});

test("a work queue's trimming stops at the bridge's first unsent message", async () => {
  const { hub, link, nodes, append } = await open();
  await append(3);
  const firstOwed = () => servicesOf(nodes[0].storage).readers.firstOwed(shardOf(nodes[0]), 6);
  expect(await firstOwed()).toEqual({ offset: 1, reader: 'bridge "hub"' });
  link.restore();
  await eventually(() => hub.accepted).toEqual(numbered(3));
  await eventually(firstOwed).toBeUndefined();
});

test('a wildcard keeps nothing in a topic that it does not reach', async () => {
  const { clock, nodes, append } = await open({ patterns: ['#'] });
  await append(5);
  await nodes[0].storage.createTopic('orders');
  await shardOf(nodes[0], 'orders').append([encodeBatch([record('key', 'order')])]);
  clock.shift = 9 * DAY;
  await eventually(stored(nodes[0], 'orders')).toEqual([]);
  expect(await stored(nodes[0])()).toHaveLength(10);
});

test('a written retention wins, and the lost messages are counted and logged', async () => {
  const { clock, nodes, warnings, append } = await open({ retentionMs: DAY });
  await append(20);
  clock.shift = 2 * DAY;
  await eventually(stored(nodes[0])).toEqual([]);
  expect([infoOf(nodes[0]).skipped, nodes[0].metric('robust_mqtt_bridge_skipped_total')]).toEqual([20, 20]);
  expect(warnings).toContainEqual(expect.objectContaining({ records: 20, readers: ['bridge "hub"'] }));
});

test('messages that were sent, or are older than the bridge, are not counted as lost', async () => {
  const { hub, link, clock, nodes, start, append } = await open({ retentionMs: DAY, patterns: ['none'] });
  await append(5);
  await nodes[0].stop();
  link.restore();
  nodes[0] = await start(1, [bridgeTo(link.address, 'out', ['up/#'])]);
  await eventually(() => infoOf(nodes[0]).state).toBe('connected');
  await append(3);
  await eventually(() => hub.accepted).toEqual(numbered(3));
  await eventually(() => servicesOf(nodes[0].storage).readers.firstOwed(shardOf(nodes[0]), 16)).toBeUndefined();
  clock.shift = 2 * DAY;
  await eventually(stored(nodes[0])).toEqual([]);
  expect(infoOf(nodes[0]).skipped).toBe(0);
});

test.each([false, true])('a bridge that was removed keeps nothing (hold: %s)', async (hold) => {
  const { clock, nodes, start, append } = await open({ own: { hold } });
  await append(3);
  await eventually(() => readerHoldsOn(nodes[0].storage.topic('mqtt'))).toHaveLength(hold ? 1 : 0);
  await nodes[0].stop();
  clock.shift = 9 * DAY;
  await eventually(stored(await start(1, []))).toEqual([]);
});

test('held messages are shown as kept for their bridge, and outlast their originals', async () => {
  let answer = 0x87;
  const { hub, link, clock, nodes } = await open({ script: { onPublish: () => answer } });
  link.restore();
  await (await openClient(nodes[0].port)).publish('up/a', numbered(5));
  await eventually(() => infoOf(nodes[0]).held).toBe(5);
  clock.shift = 9 * DAY;
  await eventually(stored(nodes[0])).toEqual([]);
  await eventually(() => heldOn(nodes[0])).toMatchObject([{ reader: 'bridge "hub"' }]);
  answer = 0;
  await eventually(() => hub.accepted).toEqual(numbered(5));
  await eventually(() => heldOn(nodes[0])).toEqual([]);
});
