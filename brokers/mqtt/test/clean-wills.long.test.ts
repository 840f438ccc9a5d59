import { setTimeout as sleep } from 'node:timers/promises';
import { StorageError, systemClock } from '@robustmq/core';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Publishing } from '../src/publishing.ts';
import { WILL_GRACE_MS } from '../src/session/disconnect-steps.ts';
import { Cluster } from './cluster.ts';
import { Peer } from './peer.ts';

let cluster: Cluster;

beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => {
  vi.restoreAllMocks();
  return cluster.close();
});

const device = ({ port }, id) => Peer.connect(port, id, { will: { topic: 'status', payload: id, qos: 1 } });

async function watch({ port }) {
  const watcher = await Peer.connect(port, 'watcher');
  await watcher.subscribe('status', { qos: 1 }, { userProperties: { from: 'beginning' } });
  return watcher;
}

async function willsAfterGrace(node) {
  await expect.poll(() => cluster.stored('gone', node)).toContain('willAt');
  await node.stop();
  const clock = { ...systemClock, wall: () => systemClock.wall() + WILL_GRACE_MS };
  return (await watch(await cluster.start(1, { isAlone: true, clock }))).atLeast(1);
}

test('after a kill of a single node, only the clean sessions that stay away have their wills published', async () => {
  let node = await cluster.start(1, { isAlone: true });
  await (await device(node, 'left')).leave();
  for (const id of ['back', 'gone']) await device(node, id);
  vi.spyOn(Publishing.prototype, 'publish').mockImplementation(() => undefined); // a dead process publishes nothing
  await node.kill();
  vi.restoreAllMocks();
  node = await cluster.start(1, { isAlone: true });
  await Peer.connect(node.port, 'back');
  expect(await willsAfterGrace(node)).toEqual(['gone']);
});

test('a will survives a kill of a single node right after the CONNACK', async () => {
  const node = await cluster.start(1, { isAlone: true });
  const internalTopic = node.storage.internalTopic.bind(node.storage);
  node.storage.internalTopic = (name) => sleep(200).then(() => internalTopic(name)); // a slow disk
  await device(node, 'gone');
  vi.spyOn(Publishing.prototype, 'publish').mockImplementation(() => undefined);
  await node.kill();
  vi.restoreAllMocks();
  expect(await willsAfterGrace(await cluster.start(1, { isAlone: true }))).toEqual(['gone']);
});

test.each([true, false])('an isolated node does not repeat a will (published meanwhile: %s)', async (isLong) => {
  const [one, two] = [await cluster.start(1), await cluster.start(2)];
  await cluster.own('gone', one);
  const watcher = await watch(one);
  const peer = await device(two, 'gone');
  const healed = Promise.withResolvers();
  const { call } = two.link;
  two.link.call = (...request) => healed.promise.then(() => call(...request));
  vi.spyOn(two.storage.placement, 'isIsolated').mockReturnValue(true);
  expect(await peer.next()).toMatchObject({ cmd: 'disconnect' });
  if (isLong) await Peer.connect(one.port, 'gone', { properties: { sessionExpiryInterval: 600 } });
  healed.resolve();
  expect(await watcher.atLeast(1)).toEqual(['gone']);
});

test.each([1, 3])('on %i nodes, the will of a clean session outlasts an outage of its topic', async (count) => {
  const nodes = [];
  for (let id = 1; id <= count; id++) nodes.push(await cluster.start(id, { isAlone: count === 1 }));
  await cluster.own('gone', nodes.at(-1));
  const watcher = await watch(nodes[0]);
  const peer = await device(nodes[0], 'gone');
  const outage = new StorageError('META_UNAVAILABLE', 'no majority');
  vi.spyOn(Publishing.prototype, 'publish').mockImplementationOnce(({ topic }, _, sink, token) => {
    sink.published(token, outage, topic);
  });
  vi.spyOn(Publishing.prototype, 'prepare').mockRejectedValueOnce(outage);
  peer.drop();
  expect(await watcher.atLeast(1)).toEqual(['gone']);
});
