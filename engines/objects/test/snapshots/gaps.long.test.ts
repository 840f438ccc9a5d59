/** The gap after lost history covers what a shard can have written, and little more. */
import { encodeBatch } from '@robustmq/core';
import { expect, test } from 'vitest';
import { DAY, MINUTE } from '../year/skipping-clock.ts';
import { PROCEDURES, World } from './lost-history.ts';

const BATCH = 20_000;
const batch = encodeBatch(Array.from({ length: BATCH }, () => ({ timestamp: 1, key: null, value: null })));
/** The half million, and the offsets that the shard had reserved. */
const FIXED = 500_000 + 2 ** 20;

test.each(Object.keys(PROCEDURES))('%s: an idle shard gets a small gap, which is marked as one', async (name) => {
  const world = await World.open(1);
  await world.settle();
  const resume = await PROCEDURES[name](world);
  const end = Math.max(...(await world.work()).offsets);
  world.site.kill();
  await world.site.pass(30 * MINUTE);
  await resume(false);
  const [next] = (await world.work()).offsets;
  expect(next - end).toBeGreaterThan(400_000);
  expect(next - end).toBeLessThan(FIXED + 40_000);
  expect(await lostRows(world)).toMatchObject([{ isGap: true, end: next }]);
});

// the archive never gets a segment, so its manifest has only the shard's head
test.each(['archive', 'snapshot', 'takeover', 'recover'])(
  '%s: a shard that has since run at three times its peak reuses no offset',
  async (name) => {
    const world = await World.open(1, { after: DAY });
    await world.site.clock.run(world.site.running[0].storage.createTopic('local', { overrides: { engine: 'hot' } }));
    const topic = name === 'archive' ? 't' : 'local';
    await write(world, { minutes: 3, perMinute: 2 * BATCH }, topic);
    await world.settle();
    const stores = [world.backup.files, world.site.stores.get('warm').bucket.objects];
    const saved = stores.map((objects) => new Map(objects));
    const resume = await PROCEDURES[name](world);
    const end = await write(world, { minutes: 15, perMinute: 6 * BATCH }, topic);
    world.site.kill();
    // neither backup has seen the higher rate
    for (const [at, objects] of name === 'takeover' ? [] : stores.entries()) {
      objects.clear();
      for (const [key, object] of saved[at]) objects.set(key, object);
    }
    await resume(false);
    const { committed } = await world.site.clock.run(shardOf(world, topic).offsets());
    expect(end).toBeGreaterThan(FIXED);
    expect(committed).toBeGreaterThanOrEqual(end);
    expect(committed).toBeLessThan(FIXED + 4 * 2 * BATCH * 25);
  },
);

test('the restore of an earlier snapshot continues from what the newest one shows', async () => {
  const world = await World.open(1);
  await world.site.clock.run(world.site.running[0].storage.createTopic('local', { overrides: { engine: 'hot' } }));
  await world.settle();
  const resume = await PROCEDURES.snapshot(world);
  const end = await write(world, { minutes: 1, perMinute: 35 * BATCH }, 'local');
  await world.site.pass(10 * MINUTE);
  world.site.kill();
  await resume(true);
  const { committed } = await world.site.clock.run(shardOf(world, 'local').offsets());
  expect(committed).toBeGreaterThan(end + 500_000);
  // the time before the newest snapshot adds nothing
  expect(committed).toBeLessThan(end + 500_000 + 4 * 35 * BATCH * 3);
});

test('a short burst adds to the gap what it has written, and not its speed', async () => {
  const world = await World.open(1);
  await write(world, { minutes: 1, perMinute: 10 * BATCH }, 't');
  await world.settle();
  const resume = await PROCEDURES.recover(world);
  world.site.kill();
  await resume(false);
  // ten minutes' worth is reserved
  expect((await world.work()).offsets[0]).toBeLessThan(500_000 + (1 + 10 + 5) * 10 * BATCH);
});

test.each(['archive', 'snapshot', 'takeover'])('an earlier gap is still a gap after another %s', async (name) => {
  const world = await World.open(1);
  await world.settle();
  const [recover, takeover] = [await PROCEDURES.recover(world), await PROCEDURES.takeover(world)];
  world.site.kill();
  await recover();
  await world.work();
  await world.settle();
  await world.settle();
  const resume = name === 'takeover' ? takeover : await PROCEDURES[name](world);
  world.site.kill();
  await resume(false);
  await world.work();
  const lost = await lostRows(world);
  expect(lost.length).toBeGreaterThanOrEqual(2);
  expect(lost.filter(({ isGap }) => !isGap)).toEqual([]);
});

test.each(['archive', 'snapshot', 'takeover', 'recover'])('%s: an empty shard keeps its start', async (name) => {
  const world = await World.open(1);
  const overrides = { engine: 'hot', archive: { to: 'warm' } };
  await world.site.clock.run(world.site.running[0].storage.createTopic('empty', { overrides }));
  await world.settle();
  const resume = await PROCEDURES[name](world);
  await world.loseHistory(name);
  await resume(false);
  await world.site.pass(2 * MINUTE);
  const { logStart, committed, gaps } = await world.site.clock.run(shardOf(world, 'empty').offsets());
  expect({ logStart, gaps }).toEqual({ logStart: 0, gaps: [{ base: 0, end: committed }] });
});

function shardOf({ site }, topic = 't') {
  const { storage } = site.running[0];
  return storage.shard(storage.topic(topic), 0);
}

async function lostRows(world) {
  return (await world.site.clock.run(shardOf(world).segments())).filter(({ state }) => state === 'LOST');
}

/** Keeps no record, which spares the backups the work. @returns the shard's end */
async function write(world, { minutes, perMinute }, topic): Promise<number> {
  let end = 0;
  for (let minute = 0; minute < minutes; minute++) {
    for (let left = perMinute; left > 0; left -= BATCH)
      ({ next: end } = await world.site.clock.run(shardOf(world, topic).append([Buffer.from(batch)])));
    await world.site.clock.run(shardOf(world, topic).trim(end));
    await world.site.pass(MINUTE);
  }
  return end;
}
