import { setImmediate } from 'node:timers/promises';
import { silentLogger } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { NODES } from '../../src/membership/rows.ts';
import { ChainStore } from '../../src/shard/chain-store.ts';
import { batch, readAll, shardOf } from '../storage/harness.ts';
import { Nodes } from './nodes.ts';

test('a move that is requested again while the shard opens happens once, without a warning', async () => {
  const nodes = new Nodes();
  onTestFinished(() => nodes.close());
  const logger = { ...silentLogger, warn: vi.fn(), child: () => logger };
  const { storage } = await nodes.start(1, { logger });
  const { topic } = await shardOf(storage, 't');
  const moved = await shardOf((await nodes.start(2)).storage, 't');
  const { load } = ChainStore.prototype;
  using _slow = vi.spyOn(ChainStore.prototype, 'load').mockImplementationOnce(async function (...args) {
    // a change of the receiver's row repeats the request
    await nodes.meta.commit({ id: 'again', puts: [await nodes.meta.get(`${NODES}2`)] });
    await setImmediate();
    return load.apply(this, args);
  });
  await storage.moveShard(topic, 0, 2);
  await expect.poll(() => moved.owner, { timeout: 20_000 }).toBe(2);
  await moved.append([batch(['a'])]);
  expect(await readAll(moved)).toEqual(['0:a']);
  expect(logger.warn.mock.calls.map(([, message]) => message)).toEqual([]);
});
