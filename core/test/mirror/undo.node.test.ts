import { expect, test, vi } from 'vitest';
import { upkeep } from '../../src/shard/upkeep/upkeep.ts';
import { at, committedOf } from './source-log.ts';
import { openWorld } from './world.ts';

const kept = { from: 0, at: Date.now(), keepMs: 86_400_000, retention: { ms: -1, bytes: -1 } };

/** A mirror of three segments, whose source has removed two and keeps them. */
async function toldOfRemoval(options = {}) {
  const world = await openWorld({}, options);
  for (const [offset, value] of ['a', 'b', 'c'].entries()) {
    await world.shard.copy([at(offset, value)], { from: offset });
    await world.shard.log.rollNow();
  }
  await world.mirrors.keepAsSource(world.shard, { logStart: 2, kept });
  return world;
}

async function afterRemoval(options = {}) {
  const world = await toldOfRemoval(options);
  await world.mirrors.followLogStart(world.shard, 2);
  await upkeep(world.shard.log);
  expect(await committedOf(world.shard)).toBe('2:c');
  return world;
}

test('an undo brings back only what the source has not given up, also after a crash', async () => {
  const world = await afterRemoval();
  await world.mirrors.keepAsSource(world.shard, { logStart: 2, kept: { ...kept, from: 1 } });
  await world.crash();
  await world.shard.offsets();
  await upkeep(world.shard.log);
  expect(world.shard.log.rows[0].base).toBe(1);
  expect(await world.mirrors.keepAsSource(world.shard, { logStart: 1 })).toBeUndefined();
  expect(await committedOf(world.shard)).toBe('1:b 2:c');
});

test("a trim that has waited for the mirror's readers does not overtake an undo", async () => {
  const { mirrors, shard, storage } = await toldOfRemoval();
  const answer = Promise.withResolvers();
  const claims = vi.fn(() => answer.promise);
  storage.services.readers.register('queue', { claims });
  const trimming = mirrors.followLogStart(shard, 2);
  await expect.poll(() => claims).toHaveBeenCalled();
  await mirrors.keepAsSource(shard, { logStart: 0 });
  answer.resolve([]);
  await trimming;
  await upkeep(shard.log);
  expect(await committedOf(shard)).toBe('0:a 1:b 2:c');
});

test('what a reader of the mirror has held back stays after an undo', async () => {
  const { mirrors, shard, storage } = await toldOfRemoval();
  const claims = vi.fn(async () => [{ topicId: shard.topic.id, shard: 0, reader: 'queue', from: 0 }]);
  storage.services.readers.register('queue', { claims });
  await mirrors.followLogStart(shard, 2);
  await mirrors.keepAsSource(shard, { logStart: 0 });
  claims.mockResolvedValue([]);
  await upkeep(shard.log);
  expect(await committedOf(shard)).toBe('0:a 1:b 2:c');
});

test('a full disk ends what a mirror keeps', async () => {
  const { mirrors, shard } = await afterRemoval();
  vi.spyOn(shard.log.environment.shortage, 'affects').mockReturnValue(true);
  await upkeep(shard.log);
  await mirrors.keepAsSource(shard, { logStart: 2, kept });
  expect(shard.log.rows[0].base).toBe(2);
  expect(await mirrors.keepAsSource(shard, { logStart: 0 })).toEqual({ from: 0, end: 2 });
});

test('a mirror keeps nothing under the first format', async () => {
  const { mirrors, shard } = await afterRemoval({ format: () => 1 });
  expect(await mirrors.keepAsSource(shard, { logStart: 0 })).toEqual({ from: 0, end: 2 });
});
