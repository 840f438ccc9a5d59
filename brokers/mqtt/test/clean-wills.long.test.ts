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

async function device(node, id) {
  const peer = await Peer.connect(node.port, id, { will: { topic: 'status', payload: id, qos: 1 } });
  await expect.poll(() => cluster.stored(id, node), { timeout: 5000 }).toContain(btoa(id));
  return peer;
}

async function watch({ port }) {
  const watcher = await Peer.connect(port, 'watcher');
  await watcher.subscribe('status', { qos: 1 }, { userProperties: { from: 'beginning' } });
  return watcher;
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
  await expect.poll(() => cluster.stored('gone', node)).toContain('willAt');
  await node.stop();
  const clock = { ...systemClock, wall: () => systemClock.wall() + WILL_GRACE_MS };
  expect(await (await watch(await cluster.start(1, { isAlone: true, clock }))).atLeast(1)).toEqual(['gone']);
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
