/** Dead letters for a `reject-publish` queue. The steps are reduced from a differential scenario. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { closeTestNodes, deadLetterTo, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

test('a target that two writes of dead letters fill up refuses the next letter at once, and does not get it later', async () => {
  const { declare, storage } = await openTestNode();
  const refused = await declare('refused');
  const limit = { 'x-max-length': 2, 'x-overflow': 'reject-publish-dlx' };
  const target = await declare('target', { ...limit, ...deadLetterTo('refused') });
  const source = await declare('source', deadLetterTo('target'));
  // as on a busy disk, the commit marker follows well after the source has learned that its write succeeded
  const shard = storage.shard(storage.topic('target'), 0);
  const endTransaction = shard.endTransaction.bind(shard);
  vi.spyOn(shard, 'endTransaction').mockImplementation((end) => sleep(100).then(() => endTransaction(end)));
  await source.putAll('abc');
  for (const write of [[await source.get()], [await source.get(), await source.get()]]) {
    for (const delivery of write) delivery.settle('reject');
    await source.queue.counts({ flush: true });
  }
  await target.queue.counts({ flush: true });
  expect([await target.drain(), await refused.drain()]).toEqual([['a', 'b'], ['c']]);
});
