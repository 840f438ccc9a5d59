import { silentLogger } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { batch, openMemoryInstance, openNode, shardOf } from './harness.ts';

const MiB = 1024 * 1024;
const LIMIT_BYTES = 32 * MiB;

async function openSmallNode(tuning = {}) {
  const meta = new MemoryMeta();
  const instance = await openMemoryInstance('memory', meta, LIMIT_BYTES);
  const logger = { ...silentLogger, warn: vi.fn(), child: () => logger };
  const node = await openNode({ meta, engines: new Map([['memory', instance]]), tuning, logger });
  onTestFinished(() => node.close());
  return { storage: node.storage, instance, logger };
}

/** Fills the instance with segments of no shard, which core cannot drop. @returns a function that makes room */
async function fill({ engine }, bytes = LIMIT_BYTES): Promise<() => Promise<void>> {
  const options = { base: 0, epoch: 1, config: {}, state: new Uint8Array(MiB) };
  for (let at = 0; at < bytes / MiB; at++) await engine.create(`filler-${at}`, options);
  return async () => {
    await engine.delete('filler-0');
    await engine.delete('filler-1');
  };
}

test('an append that needs a new segment is stored once the instance has room for one', async () => {
  const { storage, instance, logger } = await openSmallNode();
  const shard = await shardOf(storage, 't');
  const free = await fill(instance);
  const create = vi.spyOn(instance.engine, 'create');
  const appended = shard.append([batch(['a'])]);
  await Promise.race([appended, vi.waitUntil(() => create.mock.calls.length > 1, 10_000)]);
  await free();
  await appended;
  expect(await shard.offsets()).toMatchObject({ committed: 1 });
  expect(logger.warn).not.toHaveBeenCalledWith(expect.anything(), 'no segment could be opened');
});

const WAITS = [
  ['a segment', LIMIT_BYTES],
  ['a slab', LIMIT_BYTES - MiB],
];

test.each(WAITS)('if no room comes for %s, the append times out, and the error names the limit', async (_, bytes) => {
  const { storage, instance } = await openSmallNode({ recoverTimeoutMs: 100 });
  const shard = await shardOf(storage, 't');
  await fill(instance, bytes);
  await expect(shard.append([batch(['a'])])).rejects.toMatchObject({
    code: 'TIMEOUT',
    outcome: 'none',
    message: expect.stringContaining(`${LIMIT_BYTES} bytes`),
  });
});

test.each(WAITS)('a node that stops refuses an append that waits for %s', async (_, bytes) => {
  const { storage, instance } = await openSmallNode();
  const shard = await shardOf(storage, 't');
  await fill(instance, bytes);
  const create = vi.spyOn(instance.engine, 'create');
  const outcome = shard.append([batch(['a'])]).catch((error) => error);
  await vi.waitUntil(() => create.mock.calls.length > 0, 10_000);
  await storage.drain();
  expect(await outcome).toMatchObject({ code: 'CLOSED', outcome: 'none' });
});
