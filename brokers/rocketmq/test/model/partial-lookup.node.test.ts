import { systemClock } from '@robustmq/core';
import { afterEach, expect, test, vi } from 'vitest';
import { KeyIndex } from '../../src/model/key-index.ts';
import { closeTestNodes, expectRefusal, openTestNode } from './test-node.ts';

afterEach(async () => {
  await closeTestNodes();
  vi.restoreAllMocks();
});

test('a lookup that runs out of time after some of its matches is refused', async () => {
  const { find } = await scannedTopic(({ from, skip }) => from < 15 && skip(5000));
  await expectRefusal(find('key', 'k'), 'BUSY');
});

test('a lookup by id that has found its message succeeds at the time limit', async () => {
  const { find } = await scannedTopic(({ skip }) => skip(5000));
  expect(await find('id', 'id-19')).toHaveLength(1);
});

test('a lookup finds all remaining matches if retention removes a part of the range that it reads', async () => {
  const { find } = await scannedTopic(({ from, shard }) => from < 8 && shard.trim(8));
  expect(await find('key', 'k')).toHaveLength(12);
});

/** Twenty messages with one key, which no index covers. */
async function scannedTopic(beforeRead) {
  let skippedMs = 0;
  const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + skippedMs };
  const { model, caller, storage, send } = await openTestNode({ clock });
  await model.setTopic(caller, 't', 1);
  for (let n = 0; n < 20; n++) await send(n, { id: `id-${n}`, keys: ['k'] });
  vi.spyOn(KeyIndex.prototype, 'find').mockResolvedValue(null);
  const shard = storage.shard(storage.topic('t'), 0);
  const read = shard.read.bind(shard);
  vi.spyOn(shard, 'read').mockImplementation(async (from, options) => {
    await beforeRead({ from, shard, skip: (ms) => (skippedMs += ms) });
    return read(from, options);
  });
  return { find: (by, value) => model.lookUp(caller, { topic: 't', by, value, from: 0, to: 1e15, max: 64 }) };
}
