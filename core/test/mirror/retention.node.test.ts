import { systemClock } from '@robustmq/core';
import { expect, test, vi } from 'vitest';
import { isRetentionWritten } from '../../src/settings/written-retention.ts';
import { upkeep } from '../../src/shard/upkeep/upkeep.ts';
import { servicesOf } from '../../src/storage/services.ts';
import { at, committedOf } from './source-log.ts';
import { openWorld } from './world.ts';

const DAY = 86_400_000;
const KAFKA = { kind: 'kafka', isComplete: false, settings: {} };
const aged = (offset, days) => at(offset, 'v', { timestamp: Date.now() - days * DAY });

/** A mirror on a node whose defaults would delete everything. */
async function openMirror(theirs, own = {}, details = KAFKA) {
  let skipped = 0;
  const clock = {
    ...systemClock,
    wall: () => systemClock.wall() + skipped,
    monotonic: () => systemClock.monotonic() + skipped,
  };
  const defaults = { engine: 'disk', retention: { ms: 1, bytes: 1 }, messageTtlMs: 1 };
  const world = await openWorld({ cleanup: 'delete', ...theirs }, { clock, defaults });
  await world.mirrors.update(world.topic, { details });
  await world.storage.alterTopic('t', own);
  return Object.assign(world, {
    async copySegments(...ages) {
      for (const [from, days] of ages.entries()) {
        await world.shard.copy([aged(from, days)], { from });
        await world.shard.log.rollNow();
      }
    },
    async keptAfter(days = 0) {
      skipped += days * DAY;
      await world.shard.offsets();
      await upkeep(world.shard.log);
      return (await committedOf(world.shard)).replaceAll(':v', '');
    },
  });
}

test.each([
  ['a size limit', { retention: { ms: -1, bytes: -1 } }, { retention: { bytes: 1e9 } }],
  ['no size limit', { retention: { ms: -1, bytes: -1 } }, { retention: { bytes: -1 } }],
  ['a longer time', { retention: { ms: DAY, bytes: 1 } }, { retention: { ms: 90 * DAY } }],
  ['no compaction', { cleanup: 'compact', retention: { ms: DAY, bytes: 1 } }, { cleanup: 'delete' }],
  ['both cleanups', { cleanup: 'compact', retention: { ms: DAY, bytes: 1 } }, { cleanup: 'compact,delete' }],
  ['a source that tells no retention', {}, {}],
])('with %s, no other limit deletes records, before or after the promotion', async (_, theirs, own) => {
  const world = await openMirror(theirs, own);
  await world.copySegments(30, 20, 10);
  expect(await world.keptAfter()).toBe('0 1 2');
  await world.promote();
  await world.crash();
  expect(await world.keptAfter(2)).toBe('0 1 2');
  expect(world.shard.topic.settings.messageTtlMs).toBe(-1);
});

test.each([
  { theirs: -1, own: 1e9, kept: ['0 1 2', '2'] },
  { theirs: 1, own: 1e9, kept: ['0 1 2', '1 2'] },
  { theirs: -1, own: 1, kept: ['2', '2'] },
])('a limit of $own bytes instead of $theirs leaves the time to the source', async ({ theirs, own, kept }) => {
  const world = await openMirror({ retention: { ms: 7 * DAY, bytes: theirs } }, { retention: { bytes: own } });
  await world.copySegments(9, 5, 1);
  const before = await world.keptAfter();
  await world.mirrors.followLogStart(world.shard, 2);
  expect([before, await world.keptAfter()]).toEqual(kept);
});

test("a compaction lag of the topic's own does not clash with the source's other one", async () => {
  const { shard } = await openMirror({ cleanup: 'compact', maxCompactionLagMs: 5 }, { minCompactionLagMs: DAY });
  expect(shard.topic.settings).toMatchObject({ minCompactionLagMs: DAY, maxCompactionLagMs: DAY });
});

test.each([1, 2])('a backlog that was copied at once expires piece by piece (offset step %i)', async (step) => {
  const world = await openMirror({ retention: { ms: 7 * DAY, bytes: -1 } });
  await world.shard.copy([aged(0, 6), aged(step, 4), aged(2 * step, 2)], { from: 0 });
  await world.crash();
  await world.promote();
  await world.crash();
  expect(await world.keptAfter()).toBe(`0 ${step} ${2 * step}`);
  expect(await world.keptAfter(2)).toBe(`${step} ${2 * step}`);
  expect(await world.keptAfter(2)).toBe(`${2 * step}`);
  expect(await world.keptAfter(2)).toBe('');
});

test.each([{}, { retention: { ms: 7 * DAY } }])(
  'expired records that the source still had expire with the next ones, with %j',
  async (own) => {
    const world = await openMirror({ retention: { ms: 7 * DAY, bytes: -1 } });
    await world.storage.alterTopic('t', own);
    await world.copySegments(9, 6, 1);
    await world.promote();
    expect(await world.keptAfter()).toBe('0 1 2');
    expect(await world.keptAfter(2)).toBe('2');
  },
);

test("copies above the source's size limit outlast the promotion, until new records fill the limit", async () => {
  const world = await openMirror({ retention: { ms: -1, bytes: 100 } });
  await world.copySegments(0, 0, 0, 0);
  await world.promote();
  expect(await world.keptAfter()).toBe('0 1 2 3');
  for (const _ of [4, 5]) await world.shard.append([aged(0, 0)]);
  expect(await world.keptAfter()).toBe('4 5');
});

test('records that an older release copied from a source of ours count from the upgrade', async () => {
  const world = await openMirror({ retention: { ms: 7.5 * DAY, bytes: -1 } }, {}, null);
  await world.copySegments(30);
  await world.mirrors.update(world.topic, { details: { ...KAFKA, kind: 'robustmq' } });
  await world.keptAfter(5);
  await world.promote();
  expect(await world.keptAfter(1)).toBe('0');
  expect(await world.keptAfter(2)).toBe('');
});

test("after a promotion, the source's seven days wait for durable readers", async () => {
  const world = await openMirror({ retention: { ms: 7 * DAY, bytes: -1 } });
  await world.copySegments(0, 0, 0);
  await world.promote();
  const claims = async () => [{ topicId: world.topic.id, shard: 0, reader: 'queue', from: 1 }];
  servicesOf(world.storage).readers.register('queue', { claims });
  expect(await world.keptAfter(9)).toMatch(/^1\b.*2/);
});

test.each([
  { own: {}, kept: '1 2' },
  { own: { retention: { ms: 7 * DAY } }, kept: '2' },
])(
  "what the source deletes waits for a mirror's readers, unless its own retention ends: $own",
  async ({ own, kept }) => {
    const world = await openMirror({ retention: { ms: 7 * DAY, bytes: -1 } }, own);
    await world.copySegments(9, 8, 1);
    const lose = vi.fn(async () => {});
    const claims = async () => [{ topicId: world.topic.id, shard: 0, reader: 'queue', from: 1, lose }];
    servicesOf(world.storage).readers.register('queue', { claims });
    await world.mirrors.followLogStart(world.shard, 2);
    await expect.poll(() => world.keptAfter(0.01)).toBe(kept);
    expect(lose).toHaveBeenCalledTimes(kept === '2' ? 1 : 0);
  },
);

test('a mirror deletes nothing while its readers cannot answer', async () => {
  const world = await openMirror({ retention: { ms: 7 * DAY, bytes: -1 } });
  await world.copySegments(9, 8, 1);
  const claims = vi.fn().mockRejectedValue(new Error('a node is down'));
  servicesOf(world.storage).readers.register('queue', { claims });
  await world.mirrors.followLogStart(world.shard, 2);
  expect(await world.keptAfter(0.01)).toBe('0 1 2');
  claims.mockResolvedValue([]);
  await expect.poll(() => world.keptAfter(0.01)).toBe('2');
});

test("a promoted standby keeps what had waited for its source's readers for another seven days", async () => {
  const world = await openMirror({ retention: { ms: 7 * DAY, bytes: -1 } }, {}, { ...KAFKA, kind: 'robustmq' });
  await world.copySegments(0);
  await world.keptAfter(5);
  await world.shard.copy([aged(1, 0)], { from: 1 });
  await world.shard.log.rollNow();
  await world.keptAfter(4);
  await world.promote();
  expect(await world.keptAfter(6)).toBe('0');
  expect(await world.keptAfter(2)).toBe('');
});

test.each(['before', 'after'])('seven days that are written %s a promotion win over the readers', async (when) => {
  const retention = { ms: 7 * DAY };
  const world = await openMirror({ retention: { ms: 7 * DAY, bytes: -1 } }, when === 'before' ? { retention } : {});
  await world.promote();
  if (when === 'after') await world.storage.alterTopic('t', { retention });
  expect(isRetentionWritten(world.storage.topic('t'))).toBe(true);
});
