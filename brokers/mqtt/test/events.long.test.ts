import { once } from 'node:events';
import { connect } from 'node:net';
import { systemClock } from '@robustmq/core';
import mqttPacket from 'mqtt-packet';
import { afterEach, expect, test, vi } from 'vitest';
import { isFullRun } from '../../../test/support/seeds.ts';
import { Cluster } from './cluster.ts';
import { PRESENCE_TOPIC, presenceOf, watchEvents } from './event-watcher.ts';
import { Peer } from './peer.ts';

const PERSISTENT_SESSION = { clean: false, properties: { sessionExpiryInterval: 600 } };
const STORM = isFullRun ? 10_000 : 1000;
let cluster = new Cluster();

afterEach(async () => {
  await cluster.close();
  cluster = new Cluster();
});

async function startNodes(count, settings = {}) {
  const nodes = [];
  for (let id = 1; id <= count; id++) nodes.push(await cluster.start(id, { settings }));
  await expect.poll(() => nodes.every(({ storage }) => storage.placement.nodes().length === count)).toBe(true);
  return nodes;
}

test('a subscriber gets the events of all nodes, and the two events of a takeover in order', async () => {
  const nodes = await startNodes(3, { presence: true });
  const watcher = await watchEvents(nodes[2].port);
  const expected = [];
  for (let round = 0; round < 12; round++) {
    const [before, node] = [nodes[(round + 2) % 3], nodes[round % 3]];
    const isClean = round % 4 < 2;
    const client = await Peer.connect(node.port, 'c', isClean ? {} : PERSISTENT_SESSION);
    await client.publish('a', 'x');
    if (round > 0) expected.push(`c@${before.id} ${isClean ? 'discarded' : 'takenover'}`);
    expected.push(`c@${node.id} connected`);
    // a takeover does not wait for the presence topic
    await expect.poll(() => presenceOf(nodes[0].storage, 'c')).toEqual(expected);
  }
  expect(await watcher.take(expected.length)).toEqual(expected);
});

test('a takeover waits neither for the presence topic nor for events that were published after it', async () => {
  // the timeout of the wait never fires
  const clock = { ...systemClock, timer: (ms, run) => systemClock.timer(ms === 500 ? 600_000 : ms, run) };
  const old = await cluster.start(1, { settings: { presence: true }, clock });
  const other = await cluster.start(2, { settings: { presence: true } });
  await cluster.own('c', other, PRESENCE_TOPIC);
  const watcher = await watchEvents(other.port);
  await Peer.connect(old.port, 'c', PERSISTENT_SESSION);
  await expect.poll(() => presenceOf(other.storage, 'c')).toEqual(['c@1 connected']);
  expect(await watcher.take(1)).toEqual(['c@1 connected']);
  const { call } = old.link;
  const stalled = Promise.withResolvers();
  let batches = 0;
  vi.spyOn(old.link, 'call').mockImplementation(async (node, service, ...rest) => {
    if (service.includes('presence')) await stalled.promise;
    if (service === 'mqtt.events') await (batches++ === 0 ? Peer.connect(old.port, 'later') : stalled.promise);
    return call(node, service, ...rest);
  });
  const calls = vi.spyOn(other.link, 'call');
  await Peer.connect(other.port, 'c', PERSISTENT_SESSION);
  const release = calls.mock.calls.findIndex(([, service]) => service === 'mqtt.release');
  const outcome = calls.mock.settledResults[release].type;
  stalled.resolve();
  expect(outcome).toBe('fulfilled');
  expect(await watcher.take(1)).toEqual(['c@1 takenover']);
  await expect.poll(() => presenceOf(other.storage, 'c')).toEqual(['c@1 connected', 'c@1 takenover', 'c@2 connected']);
});

test('a SUBSCRIBE with 100 filters for events shares one announcement to the other nodes', async () => {
  const [first, second] = await startNodes(2);
  const calls = vi.spyOn(second.link, 'call');
  const client = await Peer.connect(second.port, 'many');
  const subscriptions = Array.from({ length: 100 }, (_, at) => ({ topic: `$SYS/brokers/+/clients/${at}/+`, qos: 0 }));
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions });
  expect(await client.next()).toMatchObject({ cmd: 'suback' });
  // a slow run also has the periodic announcements
  expect(calls.mock.calls.filter(([, service]) => service === 'mqtt.event-interest').length).toBeLessThan(10);
  await Peer.connect(first.port, '99');
  expect((await client.next()).topic).toBe('$SYS/brokers/1/clients/99/connected');
});

test('nodes stop sending events when the last subscriber has left, and resume for the next one', async () => {
  const [first, second] = await startNodes(2);
  await (await watchEvents(second.port)).peer.leave();
  const eventsOfOneClient = async () => {
    const before = first.metric('robust_mqtt_events_total');
    await (await Peer.connect(first.port, 'idle')).leave();
    return first.metric('robust_mqtt_events_total') - before;
  };
  await expect.poll(eventsOfOneClient).toBe(0);
  const watcher = await watchEvents(second.port);
  await Peer.connect(first.port, 'c');
  expect(await watcher.take(1)).toEqual(['c@1 connected']);
});

test('the clients of a node that stops or dies are reported as disconnected, without further traffic', async () => {
  const [stays, stops, dies] = await startNodes(3, { presence: true });
  await cluster.own('killed', dies, PRESENCE_TOPIC);
  const watcher = await watchEvents(stays.port, '$SYS/brokers/+/clients/+/disconnected');
  await Peer.connect(stays.port, 'kept');
  await Peer.connect(stops.port, 'stopped');
  await Peer.connect(dies.port, 'killed');
  await expect.poll(() => presenceOf(stays.storage, 'killed')).toEqual(['killed@3 connected']);
  await dies.kill();
  expect(await watcher.take(1)).toEqual(['killed@3 node_down']);
  expect(await presenceOf(stays.storage, 'killed')).toEqual(['killed@3 connected', 'killed@3 node_down']);
  await stops.broker.drain();
  expect(await watcher.take(1)).toEqual(['stopped@2 server_shutting_down']);
  expect((await presenceOf(stays.storage, 'stopped')).at(-1)).toBe('stopped@2 server_shutting_down');
  expect(await presenceOf(stays.storage, 'kept')).toEqual(['kept@1 connected']);
});

test('the clients of a node that was wrongly presumed dead are reported as connected again', async () => {
  const [owner, other] = await startNodes(2, { presence: true });
  await cluster.own('c', owner, PRESENCE_TOPIC);
  const watcher = await watchEvents(owner.port);
  await Peer.connect(other.port, 'c');
  await expect.poll(() => presenceOf(owner.storage, 'c')).toEqual(['c@2 connected']);
  const alone = owner.storage.placement.nodes().filter(({ id }) => id === owner.id);
  vi.spyOn(owner.storage.placement, 'nodes').mockReturnValue(alone);
  const expected = ['c@2 connected', 'c@2 node_down', 'c@2 connected'];
  expect(await watcher.take(3)).toEqual(expected);
  expect(await presenceOf(owner.storage, 'c')).toEqual(expected);
});

test(`in a storm of ${STORM} connects, a subscriber on another node misses nothing`, async () => {
  const [busy, other] = await startNodes(2, { presence: true });
  const watcher = await watchEvents(other.port, '$SYS/brokers/+/clients/+/connected');
  let count = 0;
  const visit = async () => {
    while (count < STORM) {
      const socket = connect(busy.port, '127.0.0.1');
      socket.write(mqttPacket.generate({ cmd: 'connect', clientId: `c${++count}` }));
      await once(socket, 'data');
      socket.resetAndDestroy();
    }
  };
  const [received] = await Promise.all([watcher.take(STORM), ...Array.from({ length: 100 }, visit)]);
  expect(new Set(received).size).toBe(STORM);
  const last = `c${STORM}`;
  await expect.poll(() => presenceOf(other.storage, last)).toEqual([`${last}@1 connected`, `${last}@1 tcp_closed`]);
  for (const { metric } of [busy, other]) expect(metric('robust_mqtt_events_dropped_total')).toBe(0);
}, 300_000);

test('events for a subscriber that does not read are dropped and counted', async () => {
  const [node] = await startNodes(1);
  const watcher = await watchEvents(node.port);
  watcher.peer.pause();
  const client = await Peer.connect(node.port, 'x'.repeat(30_000));
  const subscriptions = Array.from({ length: 500 }, (_, at) => ({ topic: `$SYS/none/${at}`, qos: 0 }));
  client.send({ cmd: 'subscribe', messageId: 1, subscriptions });
  await expect.poll(() => node.metric('robust_mqtt_events_dropped_total')).toBeGreaterThan(0);
  watcher.peer.drop();
});

test('deleting a session disconnects its client on another node, and publishes its delayed will at once', async () => {
  const [owner, other] = await startNodes(2);
  await cluster.own('c', owner);
  const watcher = await watchEvents(owner.port, '$SYS/brokers/+/clients/+/disconnected');
  const reader = await Peer.connect(owner.port, 'reader');
  await reader.subscribe('will');
  const will = { topic: 'will', payload: 'gone', qos: 1, properties: { willDelayInterval: 300 } };
  const client = await Peer.connect(other.port, 'c', { ...PERSISTENT_SESSION, will });
  expect(await other.broker.clients.deleteSession('c')).toBe(false);
  expect(await owner.broker.clients.deleteSession('c')).toBe(true);
  expect(await client.next()).toMatchObject({ cmd: 'disconnect', reasonCode: 0x98 });
  expect(await reader.atLeast(1)).toEqual(['gone']);
  expect(await watcher.take(1)).toEqual(['c@2 kicked']);
  expect(owner.metric('robust_mqtt_sessions')).toBe(0);
  expect((await Peer.connect(other.port, 'c', PERSISTENT_SESSION)).connack.sessionPresent).toBe(false);
  expect(owner.metric('robust_mqtt_sessions')).toBe(1);
});
