import { StorageError } from '@robustmq/core';
import { expect, test, vi } from 'vitest';
import { DAY } from '../year/skipping-clock.ts';
import { keysOf, open } from './world.ts';

/** Each topic has one record, whose key is its name. */
async function withTopics(names: readonly string[]) {
  const world = await open(Object.fromEntries(names.map((name) => [name, {}])), { everyMs: DAY });
  await world.pass(5000);
  await world.clock.run(Promise.all(names.map((name) => world.append(name, name))));
  const shardOf = (name) => world.storage().shard(world.storage().topic(name), 0);
  return { ...world, shardOf, take: (name) => world.pass(1000).then(() => world.clock.run(world.manual(name))) };
}

test('a manual snapshot has all of many topics, and the next one reads none of their records', async () => {
  const names = Array.from({ length: 70 }, (_, index) => `topic-${index}`);
  const { backup, shardOf, take } = await withTopics(names);
  const reads = names.map((name) => vi.spyOn(shardOf(name), 'read'));
  await take('one');
  await take('two');
  expect(reads.map(({ mock }) => mock.calls.length)).toEqual(names.map(() => 1));
  const restored = await backup.restored();
  expect(restored.manifest.name).toBe('two');
  for (const name of names) expect(await keysOf(restored, name)).toEqual([name]);
});

test('a manual snapshot retries a shard that is moving, and fails if it cannot read one', async () => {
  const { backup, shardOf, take, write } = await withTopics(['orders']);
  const read = vi.spyOn(shardOf('orders'), 'read');
  read.mockRejectedValueOnce(new StorageError('NODE_DOWN', 'moving', { retryable: true }));
  await take('one');
  await write('orders', 'later');
  read.mockRejectedValue(new StorageError('CORRUPT', 'damaged'));
  await expect(take('two')).rejects.toThrow('orders/0 cannot be read');
  expect(await keysOf(await backup.restored(), 'orders')).toEqual(['orders']);
});

test('a manual snapshot leaves out a topic that is deleted while it is copied', async () => {
  const { backup, storage, shardOf, take } = await withTopics(['deleted', 'kept']);
  vi.spyOn(shardOf('deleted'), 'read').mockImplementation(async () => {
    await storage().deleteTopic('deleted');
    throw new StorageError('TOPIC_UNKNOWN', 'gone');
  });
  await take('one');
  const { folder, manifest } = (await backup.snapshots()).at(-1);
  expect(await Array.fromAsync(folder.topics(manifest), ({ name }) => name)).toEqual(['kept']);
});
