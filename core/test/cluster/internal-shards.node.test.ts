import { ALL_INTERNAL_TOPICS } from '@robustmq/core/internal/broker';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { Nodes } from './nodes.ts';

let nodes = new Nodes();
beforeEach(() => {
  nodes = new Nodes();
});
afterEach(() => nodes.close());

const start = async (id, internalShards) => (await nodes.start(id, { tuning: { internalShards } })).storage;

test('nodes with different settings that create internal topics at the same time agree on one count', async () => {
  const storages = [await start(1, 2), await start(2, 3), await start(3, 5)];
  const topics = await Promise.all(ALL_INTERNAL_TOPICS.map((name, i) => storages[i % 3].internalTopic(name)));
  const counts = [...new Set(topics.map(({ shards }) => shards))];
  expect([[2], [3], [5]]).toContainEqual(counts);
});

test('a cluster that has an internal topic creates the others with the same count, whatever the setting', async () => {
  expect((await (await start(1, undefined)).internalTopic('__groups')).shards).toBe(16);
  await nodes.stop(1);
  expect((await (await start(1, 40)).internalTopic('__sessions')).shards).toBe(16);
});
