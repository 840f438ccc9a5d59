import { systemClock, systemRandom } from '@robustmq/core';
import { restoreArchive } from '@robustmq/core/internal/archive';
import { holdAnnotations, TABLE_HOLD } from '@robustmq/core/internal/settings';
import { expect, onTestFinished, test } from 'vitest';
import { upkeep } from '../../src/shard/upkeep/upkeep.ts';
import { SHELF_ENGINES, ShelfWorld } from '../archive/shelf-world.ts';
import { readAll, shardOf } from '../storage/harness.ts';
import { at, committedOf, marker, mirrorOn, ORIGIN } from './source-log.ts';
import { failsWith, openWorld } from './world.ts';

const DAY_MS = 86_400_000;
const daysAgo = (days) => ({ timestamp: Date.now() - days * DAY_MS });
const ruleFor = ({ policy }, overrides) => ({ ...policy, rules: [{ match: '*', overrides }] });

async function copySegments(shard, batches) {
  for (const [from, batch] of batches.entries()) {
    await shard.copy([batch], { from });
    await shard.log.rollNow();
  }
}

test('nothing but a copy changes a mirror', async () => {
  const { shard, storage } = await openWorld();
  await shard.copy([at(0, 'a', { txn: 1 })], { from: 0 });
  await storage.alterTopic('t', { mirror: null, annotations: { 'robust.mirror': null } });
  await expect(shard.append([at(0, 'x')])).rejects.toThrow('topic t is a read-only mirror of the source old');
  await failsWith('TOPIC_MIRRORED', shard.trim(1));
  await failsWith('TOPIC_MIRRORED', storage.alterTopic('t', { shards: 2 }));
  for (const annotations of [holdAnnotations({ id: 'q', name: 'q' }), { 'later.intake': 'true' }])
    await failsWith('TOPIC_MIRRORED', storage.alterTopic('t', { annotations }));
  await shard.endTransaction({ producerId: 1, producerEpoch: 1, outcome: 'commit' });
  expect(await shard.offsets()).toMatchObject({ committed: 1, lastStable: 0 });

  await storage.createTopic('plain', { mirror: ORIGIN, overrides: { mirror: ORIGIN } });
  await failsWith('TOPIC_INVALID', (await shardOf(storage, 'plain')).copy([at(0, 'a')], { from: 0 }));
});

test('a mirror is never stored in memory', async () => {
  const { shard, storage } = await openWorld();
  await failsWith('NOT_SUPPORTED', storage.alterTopic('t', { engine: 'memory' }, { allowWeakerDurability: true }));
  storage.setPolicy(ruleFor(storage, { engine: 'memory' }));
  await failsWith('NOT_SUPPORTED', mirrorOn(storage, 'other'));
  await failsWith('NOT_SUPPORTED', shard.copy([at(0, 'a')], { from: 0 }));
});

test('concurrent changes all apply, and a stopped mirror copies nothing until it is resumed', async () => {
  const { shard, mirrors, topic, storage } = await openWorld();
  await Promise.all([
    mirrors.stop(topic, { cause: 'truncated', message: 'm' }),
    mirrors.update(topic, { shards: 3, settings: { maxMessageBytes: 2 ** 31 } }),
  ]);
  expect(shard.topic.settings).toMatchObject({ shards: 3, maxMessageBytes: storage.placement.maxBatchBytes(topic) });
  await failsWith('TOPIC_INVALID', shard.copy([at(0, 'a')], { from: 0 }));
  await mirrors.resume(topic);
  await shard.copy([at(0, 'a')], { from: 0 });
});

test("records are deleted with the source's, once the table has them, and not by the promotion", async () => {
  const { shard, mirrors, storage, promote } = await openWorld({ retention: { ms: DAY_MS } });
  await copySegments(shard, [at(0, 'a', daysAgo(9)), at(1, 'b', daysAgo(9)), at(2, 'c', daysAgo(9))]);
  await upkeep(shard.log);
  storage.services.holds.register(TABLE_HOLD, { from: () => 1 });
  await storage.alterTopic('t', { table: {} });
  await mirrors.followLogStart(shard, 2);
  expect(await committedOf(shard)).toBe('1:b 2:c');
  await storage.alterTopic('t', { table: { to: 'none' } });
  await mirrors.followLogStart(shard, 2);
  await promote();
  await upkeep(shard.log);
  expect(await committedOf(shard)).toBe('2:c');
  expect(shard.topic.settings.retention.ms).toBe(DAY_MS);
});

test("a retention of the topic's own replaces the source's, and counts from the records' times", async () => {
  const { shard, mirrors, storage } = await openWorld({ retention: { ms: DAY_MS, bytes: 1 } });
  const { policy } = storage;
  storage.setPolicy(ruleFor(storage, { retention: { ms: 5 * DAY_MS } }));
  await copySegments(shard, [at(0, 'a', daysAgo(9)), at(1, 'b', daysAgo(3)), at(5, 'c', daysAgo(-3))]);
  await mirrors.followLogStart(shard, 6);
  await upkeep(shard.log);
  expect(await committedOf(shard)).toBe('1:b 5:c');
  expect((await shard.segments()).at(-1).appendedAt).toBeLessThanOrEqual(Date.now());
  expect(() => storage.setPolicy(policy, { protectData: true })).toThrow(/retention/);
});

test('compaction leaves the records of the last hour alone', async () => {
  const { shard } = await openWorld({ cleanup: 'compact' });
  await copySegments(
    shard,
    [1, 1, 0, 0, 0].map((days, offset) => at(offset, 'v', { key: 'k', ...daysAgo(days) })),
  );
  await upkeep(shard.log);
  expect(await committedOf(shard)).toBe('1:v 2:v 3:v 4:v');
});

test('a promotion that crashes at any commit can be repeated, and forgets the producers', async () => {
  for (let count = 1, isReached = true; isReached; count++) {
    const world = await openWorld();
    const log = [at(0, 'a', { id: 1 }), marker(1, 2, 'commit', { transaction: 9 }), at(2, 'x', { txn: 2 })];
    await world.shard.copy(log, { from: 0 });
    isReached = await world.crashAtCommit(count, world.promote);
    expect((await world.mirrors.position(world.shard)).end).toBe(3);
    expect(await world.promote()).toBe(true);
    if (count % 2 === 0) await world.crash();
    const { shard } = world;
    await shard.append([at(0, 'b', { id: 1 })]);
    await shard.append([at(0, 'c', { txn: 2 })], { transaction: 1 });
    await shard.endTransaction({ producerId: 2, producerEpoch: 0, outcome: 'commit', transaction: 1 });
    expect(await committedOf(shard)).toBe('0:a 4:b 5:c');
    expect(shard.topic.promoted).toMatchObject({ ...ORIGIN, ends: [3] });
  }
});

test('a topic is writable only once all its shards are promoted, and never follows again', async () => {
  const { shard, mirrors, topic, storage, promote } = await openWorld();
  const grown = await mirrors.update(topic, { shards: 2 });
  await failsWith('TOPIC_INVALID', mirrors.promoteShard(shard));
  expect(await promote()).toBe(false);
  await failsWith('TOPIC_INVALID', shard.copy([at(0, 'a')], { from: 0 }));
  await expect(shard.append([at(0, 'a')])).rejects.toMatchObject({ retryable: true });
  await mirrors.promoteShard(storage.shard(grown, 1));
  expect(await mirrors.finishPromotion(grown)).toBe(true);
  expect((await mirrors.resume(topic)).mirror).toBeUndefined();
  await failsWith('TOPIC_EXISTS', mirrors.create('t', ORIGIN, { shards: 1, settings: {} }));
});

test("a merge and a replay do not bring back the source's producers", async () => {
  const world = await openWorld();
  await copySegments(world.shard, [at(0, 'a', { id: 1 }), at(1, 'b'), at(2, 'c'), at(3, 'd')]);
  await world.promote();
  // so many producers that their state is not stored in the row
  for (let id = 100; id < 200; id++) await world.shard.append([at(0, 'e', { id })]);
  await world.shard.log.rollNow();
  await upkeep(world.shard.log);
  await world.crash();
  await world.shard.append([at(0, 'f', { id: 1 })]);
  expect((await readAll(world.shard)).at(-1)).toBe('104:f');
});

test("old records go straight to the archive, whose manifest leaves out the source's links", async () => {
  const world = await ShelfWorld.open();
  onTestFinished(() => world.remove());
  const { shard, storage } = await mirrorOn(world.node.storage);
  await storage.alterTopic('t', { archive: { after: DAY_MS } });
  const links = [{ topicId: 'theirs', shard: 0, end: 1 }];
  await shard.copy([at(1, 'a', daysAgo(2))], { from: 0 });
  await shard.copy([marker(3, 1, 'commit', { transaction: 1, links })], { from: 2 });
  await expect.poll(() => world.listed()).toEqual(['0-2']);
  await storage.alterTopic('t', { archive: { after: 1 } });
  await expect.poll(() => world.listed()).toEqual(['0-2', '2-4']);
  expect(JSON.stringify(await world.manifest())).not.toContain('linked');
});

test.each([false, true])('backdated records outlive an archive restore (promoted: %s)', async (isPromoted) => {
  const world = await ShelfWorld.open();
  onTestFinished(() => world.remove());
  const { shard, promote } = await mirrorOn(world.node.storage, 't', { retention: { ms: DAY_MS } });
  await copySegments(shard, [at(0, 'a', daysAgo(9))]);
  if (isPromoted) await promote();
  await expect.poll(() => world.listed()).toEqual(['0-1']);
  // the second restore reads the restored cluster's manifest
  for (let round = 0; round < 2; round++) {
    await world.node.storage.drain();
    await world.loseAllButArchive();
    const source = { reader: await world.archive(), manifest: await world.manifest(), instance: 'cold' };
    const target = { meta: world.meta, engines: SHELF_ENGINES, defaultEngine: 'hot' };
    await restoreArchive({ ...source, ...target, clock: systemClock, random: systemRandom });
    await world.start();
    const restored = await world.shard();
    await restored.offsets();
    await upkeep(restored.log);
    expect(await world.read()).toEqual(['0:a']);
  }
});
