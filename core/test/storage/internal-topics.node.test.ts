import { isStorageError } from '@robustmq/core';
import { afterEach, expect, it } from 'vitest';
import { batch, openNode, readAll } from './harness.ts';

const nodes = [];
afterEach(async () => {
  for (const node of nodes.splice(0)) await node.close();
});

async function open(options) {
  const node = await openNode(options);
  nodes.push(node);
  return node;
}

it('an internal topic is created once regardless of rules, and clients cannot create, delete or shadow it', async () => {
  const { storage } = await open({ defaults: { retention: { ms: 1, bytes: 1 }, shards: 3 } });
  const [topic, again] = await Promise.all([storage.internalTopic('__groups'), storage.internalTopic('__groups')]);
  expect(again.id).toBe(topic.id);
  expect(topic).toMatchObject({ internal: true, shards: 16, settings: { cleanup: 'compact', retention: { ms: -1 } } });
  for (const refused of [
    storage.createTopic('__sessions'),
    storage.createTopic('__consumer_offsets'),
    storage.ensureTopic('__sessions'),
    storage.deleteTopic('__groups'),
  ])
    await expect(refused).rejects.toSatisfy((error) => isStorageError(error, 'TOPIC_INVALID'));
});

it('user topic names may begin with two underscores', async () => {
  const { storage } = await open();
  expect((await storage.ensureTopic('__debezium-heartbeat.server1')).internal).toBe(false);
});

it("a follower is notified of gained and lost shards, and the former owner's appends fail", async () => {
  const first = await open();
  const topic = await first.storage.internalTopic('__groups');
  const events = [];
  const stop = first.storage.follow(topic, {
    gained: ({ index }) => events.push(`gained ${index}`),
    lost: ({ index }) => events.push(`lost ${index}`),
  });
  expect(events).toHaveLength(16);
  const shard = first.storage.shard(topic, 3);
  await shard.append([batch(['by the first'])]);

  const second = await open({ nodeId: 2, meta: first.meta, engines: first.engines });
  const taken = second.storage.shard(topic, 3);
  await taken.own();
  expect(await readAll(taken)).toEqual(['0:by the first']);
  await expect(shard.append([batch(['too late'])])).rejects.toSatisfy((error) => isStorageError(error));
  await expect.poll(() => events.at(-1)).toBe('lost 3');
  await taken.append([batch(['by the second'])]);
  expect(await readAll(taken)).toEqual(['0:by the first', '1:by the second']);
  stop();
});
