import { silentLogger, systemClock } from '@robustmq/core';
import { expect, onTestFinished, test } from 'vitest';
import { batch, openNode, shardOf } from '../../../core/test/storage/harness.ts';
import { TailReader } from '../src/log/tail-reader.ts';

test('a reader has caught up with a log whose records are all gone, without waiting for a new one', async () => {
  const node = await openNode();
  const shard = await shardOf(node.storage, 'state');
  await shard.append([batch(['a', 'b'])]);
  await shard.trim(2);
  // as with a remote shard, `caughtUp` is called before the first read has returned
  const asked = Promise.withResolvers<void>();
  const slow = {
    offsets: () => shard.offsets().finally(() => setImmediate(asked.resolve)),
    read: (from, options) => asked.promise.then(() => shard.read(from, { ...options, maxWaitMs: 3_600_000 })),
  };
  const options = { clock: systemClock, logger: silentLogger, readBytes: 1024, maxDecompressedBytes: 1024 };
  const tail = new TailReader(slow, 0, { ...options, records() {} });
  onTestFinished(() => {
    tail.stop();
    return node.close();
  });
  await tail.caughtUp();
  expect(tail.position).toBe(2);
});
