/** A stream on a topic with several shards. */
import { encodeBatch } from '@robustmq/core';
import { afterEach, expect, test } from 'vitest';
import { closeTestNodes, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

async function streamOn(shards) {
  const { declare, storage, store } = await openTestNode();
  await storage.createTopic('s', { overrides: { shards } });
  const stream = await declare('s', { 'x-queue-type': 'stream' });
  const write = (shard, text, timestamp = Date.now()) =>
    storage
      .shard(storage.topic('s'), shard)
      .append([encodeBatch([{ timestamp, key: null, value: Buffer.from(text) }])]);
  const from = async (offset, more) => {
    const consumer = await stream.consume({ args: { 'x-stream-offset': offset }, ...more });
    return Object.assign(() => consumer.bodies().sort().join(' '), { consumer });
  };
  return { declare, storage, store, stream, write, from };
}

test('a consumer gets the records of every shard from its position, also of shards that are added later', async () => {
  const { storage, stream, write, from } = await streamOn(2);
  for (const shard of [0, 1]) await write(shard, `old${shard}`, Date.now() - 7_200_000);
  for (const shard of [0, 1]) await write(shard, `recent${shard}`);
  const [first, zero, last, hour, next] = await Promise.all(['first', 0, 'last', '1h', 'next'].map((at) => from(at)));
  await storage.alterTopic('s', { shards: 3 });
  for (const shard of [1, 2]) await write(shard, `z${shard}`);
  for (const all of [first, zero]) await expect.poll(all).toBe('old0 old1 recent0 recent1 z1 z2');
  for (const recent of [last, hour]) await expect.poll(recent).toBe('recent0 recent1 z1 z2');
  await expect.poll(next).toBe('z1 z2');
  const positions = next.consumer.got.map(({ message: { properties } }) =>
    ['x-stream-shard', 'x-stream-offset'].map((name) => properties.headers.get(name).value).join('/'),
  );
  expect(positions.sort()).toEqual(['1/2', '2/0']);
  expect(await stream.ready()).toBe(6);
});

test('an offset is honoured while only shard 0 has had records, and is then refused with a reason', async () => {
  const { stream, write, from } = await streamOn(3);
  await stream.putAll('abc');
  const resumed = await from(1);
  await write(2, 'd');
  await expect.poll(resumed).toBe('b c d');
  await expect(from(1)).rejects.toThrow(/its 3 shards each have their own offsets: use first, last, next/);
});

test('the shards share one prefetch limit, and each keeps its order', async () => {
  const { write, from } = await streamOn(200);
  const texts = Array.from({ length: 600 }, (_, at) => `${at % 200}:${Math.floor(at / 200)}`);
  for (const text of texts) await write(Number.parseInt(text, 10), text);
  const { consumer } = await from('first', { limit: 10 });
  await expect.poll(() => consumer.got.length).toBe(10);
  await write(0, '0:3');
  expect(consumer.got).toHaveLength(10);
  consumer.limit = 1000;
  consumer.pump();
  await expect.poll(() => consumer.got.length).toBe(601);
  const byShard = (all) => Object.groupBy(all, (text) => Number.parseInt(text, 10));
  expect(byShard(consumer.bodies())).toEqual(byShard([...texts, '0:3']));
});

test("a stream on a deleted queue's topic gets none of that queue's messages, from any shard", async () => {
  const { declare, storage, store } = await openTestNode();
  const queue = await declare('s', { 'x-max-priority': 1 });
  for (const priority of [0, 1]) await queue.put('old', { priority });
  await storage.alterTopic('s', { retention: { ms: 60_000 } });
  await store.destroy(queue.identity);
  const stream = await declare('s', { 'x-queue-type': 'stream' }, { id: 'second' });
  await stream.put('new');
  expect(await stream.ready()).toBe(1);
  await expect.poll((await stream.consume({ args: { 'x-stream-offset': 'first' } })).bodies).toEqual(['new']);
});
