import { setTimeout as sleep } from 'node:timers/promises';
import { silentLogger } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { relievePressure } from '../../src/shard/upkeep/pressure.ts';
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

/** 64 shards, each with one record in its open segment. */
async function openWideTopic(storage) {
  const topic = await storage.createTopic('wide', { overrides: { shards: 64 } });
  const shards = Array.from({ length: 64 }, (_, index) => storage.shard(topic, index));
  await Promise.all(shards.map((shard) => shard.append([batch(['a'])])));
  return shards.map(({ log }) => log);
}

/** Reports pressure until `count` records have been dropped. */
function evict(logs, count: number): Promise<void> {
  const health = {
    get status() {
      return logs.reduce((sum, { logStart }) => sum + logStart, 0) < count ? 'pressure' : 'ok';
    },
  };
  return relievePressure({ name: 'memory', health }, logs);
}

test('the segments of many shards are sealed and dropped together, a sixteenth of them at a time', async () => {
  const logs = await openWideTopic((await openSmallNode()).storage);
  await evict(logs, 1);
  expect(logs.filter(({ logStart }) => logStart > 0)).toHaveLength(4);
  expect(logs.filter(({ open }) => open !== undefined)).toHaveLength(60);
});

test("no segment is dropped along with a shard's oldest while that shard has an older one", async () => {
  const { storage } = await openSmallNode();
  const old = await shardOf(storage, 'old');
  for (const value of ['a', 'b', 'c']) {
    await old.append([batch([value])]);
    await old.log.rollNow();
  }
  await sleep(5); // segments are dated in whole milliseconds
  const logs = await openWideTopic(storage);
  await Promise.all(logs.map((log) => log.rollNow()));
  await evict([...logs, old.log], 2);
  expect(old.log.logStart).toBe(2);
  expect(logs.filter(({ logStart }) => logStart > 0)).toHaveLength(0);
});
