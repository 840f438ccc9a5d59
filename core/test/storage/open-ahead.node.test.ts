import { setTimeout as sleep } from 'node:timers/promises';
import { systemClock } from '@robustmq/core';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { lacksOpenSegment } from '../../src/shard/read/peek.ts';
import { upkeep } from '../../src/shard/upkeep/upkeep.ts';
import { batch, openMemoryInstance, openNode } from './harness.ts';

const SHARDS = 400;
/** Appends to this many open all the others. */
const ENOUGH = 56;

async function setUp({ clock = systemClock, durability = 'fsync' } = {}) {
  const meta = new MemoryMeta();
  const instance = await openMemoryInstance('memory', meta, 1 << 28);
  Object.defineProperty(instance, 'capabilities', { value: { ...instance.capabilities, durability } });
  const create = vi.spyOn(instance.engine, 'create');
  const node = await openNode({ meta, clock, engines: new Map([['memory', instance]]) });
  onTestFinished(() => node.close());
  const { storage } = node;
  const topic = await storage.createTopic('t', { overrides: { shards: SHARDS } });
  // last first, so that the test's appends do not find shards that were opened ahead
  const shards = Array.from({ length: SHARDS }, (_, index) => storage.shard(topic, SHARDS - 1 - index));
  const writeTo = async (some) => {
    for (const shard of some) await shard.append([batch(['a'])]);
  };
  return { storage, topic, shards, create, writeTo };
}

test('while a client writes to more and more shards, the others get their segments ahead, and only once', async () => {
  const { shards, create, writeTo } = await setUp();
  await writeTo(shards.slice(0, ENOUGH));
  await vi.waitUntil(() => !shards.some(lacksOpenSegment), 20_000);
  expect(await shards.at(-1).offsets()).toMatchObject({ logStart: 0, committed: 0 });
  await writeTo(shards);
  expect(create).toHaveBeenCalledTimes(SHARDS);
  expect(await shards.at(-1).offsets()).toMatchObject({ committed: 1 });
});

test('appends that race with the opening are stored once, each in one segment', async () => {
  const { shards, create } = await setUp();
  await Promise.all(
    [shards, shards.toReversed()].map(async (all) => {
      for (const shard of all) await shard.append([batch(['a'])]);
    }),
  );
  const ends = await Promise.all(shards.map(async (shard) => (await shard.offsets()).committed));
  expect([new Set(ends), create.mock.calls.length]).toEqual([new Set([2]), SHARDS]);
});

test('a topic that is written in few shards opens no others', async () => {
  const { shards, create, writeTo } = await setUp();
  for (let round = 0; round < 3; round++) await writeTo(shards.slice(0, 31));
  await sleep(50);
  expect(create).toHaveBeenCalledTimes(31);
});

test('a topic that is written in a tenth of its shards opens others only in proportion', async () => {
  const { shards, create, writeTo } = await setUp();
  await writeTo(shards.slice(0, 40));
  await vi.waitUntil(() => create.mock.calls.length >= 40 + 9 * 16, 20_000);
  await sleep(200);
  expect(create).toHaveBeenCalledTimes(40 + 9 * 16);
});

test('an engine that is not durable gets no segment ahead, because a crash would count it as lost', async () => {
  const { shards, create, writeTo } = await setUp({ durability: 'none' });
  await writeTo(shards.slice(0, ENOUGH));
  await sleep(200);
  expect(create).toHaveBeenCalledTimes(ENOUGH);
});

test('a topic that is deleted meanwhile is not opened further', async () => {
  const { storage, topic, shards, create, writeTo } = await setUp();
  await writeTo(shards.slice(0, 32));
  await storage.deleteTopic(topic.name);
  await sleep(200);
  const { length } = create.mock.calls;
  await sleep(200);
  expect(create).toHaveBeenCalledTimes(length);
  await expect(shards.at(-1).append([batch(['a'])])).rejects.toMatchObject({ code: 'TOPIC_UNKNOWN' });
});

test('segments that their engine has sealed by itself are replaced ahead too', async () => {
  const { shards, create, writeTo } = await setUp();
  await writeTo(shards);
  await sleep(50);
  const writers = shards.map(({ log }) => log.open.writer);
  for (const writer of writers) await writer.seal();
  // as the journal refuses the next append
  for (const { log } of shards.slice(0, ENOUGH)) log.open.mustRoll = true;
  await writeTo(shards.slice(0, ENOUGH));
  await vi.waitUntil(() => create.mock.calls.length === 2 * SHARDS && !shards.some(lacksOpenSegment), 20_000);
  await writeTo(shards.slice(ENOUGH));
  expect(create).toHaveBeenCalledTimes(2 * SHARDS);
  expect(await shards.at(-1).offsets()).toMatchObject({ logStart: 0, committed: 2 });
});

test('a segment that stays empty is removed, and is not opened ahead again', async () => {
  let aheadMs = 0;
  const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + aheadMs };
  const { shards, writeTo } = await setUp({ clock });
  await writeTo(shards.slice(0, ENOUGH));
  await vi.waitUntil(() => !shards.some(lacksOpenSegment), 20_000);
  const openAfter = async (ms) => {
    aheadMs += ms;
    for (const { log } of shards) await upkeep(log);
    return shards.filter((shard) => !lacksOpenSegment(shard)).length;
  };
  expect([await openAfter(60_000), await openAfter(300_000)]).toEqual([SHARDS, ENOUGH]);
  await writeTo(shards.slice(ENOUGH, 100));
  await sleep(50);
  expect(await openAfter(0)).toBe(100);
  expect(await shards[99].offsets()).toMatchObject({ logStart: 0, committed: 1 });
});

test('a mirrored shard is not opened ahead, because its copier decides where a segment begins', async () => {
  const { shards, create } = await setUp();
  const [{ log }] = shards;
  log.topic = { ...log.topic, mirror: { state: 'mirroring' } };
  await log.openAhead();
  expect(create).not.toHaveBeenCalled();
});
