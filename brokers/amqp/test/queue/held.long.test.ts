import { encodeBatch } from '@robustmq/core';
import { afterEach, expect, test } from 'vitest';
import { closeTestNodes, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

test.each([
  ['100,000 messages', { held: 100_000, bytes: 1, inBatch: 50_001 }],
  ['256 MiB', { held: 269, bytes: 1_000_000, inBatch: 1 }],
])('while %s are unacknowledged, a queue delivers only requeued messages', async (_, { held, bytes, inBatch }) => {
  const { declare, storage } = await openTestNode();
  const q = await declare('q');
  // compressed, because the uncompressed data exceeds the engine's capacity
  const batch = encodeBatch(Array(inBatch).fill({ key: null, value: Buffer.alloc(bytes), timestamp: 1 }), {
    codec: 'zstd',
  });
  for (let count = 0; count < held + 2; count += inBatch)
    await storage.shard(storage.topic('q'), 0).append([batch.slice()]);
  const { got } = await q.consume();
  await expect.poll(() => q.queue.counts()).toMatchObject({ messages: 2, unacknowledged: held });
  await expect(q.get()).rejects.toMatchObject({ reply: 'PRECONDITION_FAILED' });
  got[0].settle('requeue');
  got[1].settle('ack');
  await expect.poll(() => q.queue.counts()).toMatchObject({ messages: 1, unacknowledged: held });
  expect(got.slice(held).map(({ redelivered }) => redelivered)).toEqual([true, false]);
});
