import { isStorageError } from '@robustmq/core';
import { afterEach, expect, it } from 'vitest';
import { batch, openNode, readAll, shardOf } from './harness.ts';

const nodes = [];
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close();
});

async function open(options) {
  const node = await openNode(options);
  nodes.push(node);
  return node;
}

it('shards can be added to a topic in use, and its records stay in place across a restart', async () => {
  const { storage, meta, engines } = await open();
  const first = await shardOf(storage, 't');
  await first.append([batch(['before'])]);
  const grown = await storage.alterTopic('t', { shards: 3 });
  expect(grown).toMatchObject({ id: first.topic.id, shards: 3, settings: { shards: 3 }, origins: { shards: 'topic' } });
  await storage.shard(grown, 2).append([batch(['in the new one'])]);
  await first.append([batch(['after'])]);
  expect(await readAll(first)).toEqual(['0:before', '1:after']);

  const again = await open({ meta, engines });
  const topic = again.storage.topic('t');
  expect(topic).toMatchObject({ shards: 3 });
  expect(await readAll(again.storage.shard(topic, 2))).toEqual(['0:in the new one']);
});

it('the shard count cannot be reduced, or changed for an internal topic', async () => {
  const { storage } = await open({ defaults: { shards: 3 } });
  await storage.createTopic('t');
  await storage.internalTopic('__groups');
  for (const refused of [
    storage.alterTopic('t', { shards: 2 }),
    storage.alterTopic('t', { shards: null }),
    storage.alterTopic('t', { shards: 10_001 }),
    storage.alterTopic('__groups', { shards: 17 }),
  ])
    await expect(refused).rejects.toSatisfy((error) => isStorageError(error, 'TOPIC_INVALID'));
  expect(await storage.alterTopic('t', { shards: 4 }, { validateOnly: true })).toMatchObject({ shards: 4 });
  expect(storage.topic('t').shards).toBe(3);
});

it("a topic's followers on every node are notified of new shards", async () => {
  const here = await open();
  const there = await open({ nodeId: 2, meta: here.meta, engines: here.engines });
  const stale = await here.storage.createTopic('t');
  await expect.poll(() => there.storage.topic('t')).toBeDefined();
  const notified = { here: [], there: [], late: [], gone: [] };
  const follow = ({ storage }, follower) =>
    storage.follow(stale, { gained: ({ index }) => notified[follower].push(index), lost: () => {} });
  follow(here, 'here');
  follow(there, 'there');
  follow(here, 'gone')();
  await here.storage.alterTopic('t', { shards: 3 });
  follow(here, 'late'); // using the stale topic object
  await here.storage.alterTopic('t', { retention: { ms: 1000 } });
  await expect.poll(() => notified.there).toEqual([0, 1, 2]);
  expect(notified).toMatchObject({ here: [0, 1, 2], late: [0, 1, 2], gone: [0] });
});
