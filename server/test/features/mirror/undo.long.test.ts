/** A mirror keeps what its source keeps for an undo, and follows the undo. */
import { expect, test } from 'vitest';
import { upkeep } from '../../../../core/src/shard/upkeep/upkeep.ts';
import { DAY, leapingClock } from '../../support/leaping-clock.ts';
import { append, nextSnapshot, recordsOf, shardOf } from '../snapshots/site.ts';
import { following, startSite } from './site.ts';

const UPKEEP = ['storage.maintenanceIntervalMs=100', 'storage.deleteGraceMs=0'];
const SCHEDULE = [...UPKEEP, 'snapshots.dir=./snapshots', 'snapshots.every=1s', 'snapshots.keep=7d'];
const RECORDS = ['0 a', '1 b', '2 c'];
const poll = (read) => expect.poll(read, { timeout: 20_000 });
const statusOf = async (copy) => (await copy.http('GET', '/api/v1/mirror')).topics[0];
const offsetsOf = ({ node }) => shardOf(node, 'orders').offsets();
const hasRecords = ({ node }, records) => poll(() => recordsOf(node, 'orders')).toEqual(records);
const storedBytes = async ({ node }) =>
  (await shardOf(node, 'orders').segments()).reduce((sum, { bytes }) => sum + bytes, 0);

const REMOVALS = {
  'a trim': ({ node }) => shardOf(node, 'orders').trim(3),
  'a lowered retention': ({ node }) => node.storage.alterTopic('orders', { retention: { ms: 1 } }),
  'a deletion with a re-creation': async (source) => {
    await source.run('topic delete orders');
    await source.node.storage.ensureTopic('orders');
  },
};

async function scheduledSource() {
  const source = await startSite(SCHEDULE);
  await source.run('topic create orders --shards 1');
  await append(source.node, 'orders', ['a', 'b', 'c']);
  await nextSnapshot(source.node);
  return source;
}

/** A source and its mirror, after both have removed all records. */
async function afterRemoval(remove = REMOVALS['a trim'], sets = UPKEEP, options = {}) {
  const source = await scheduledSource();
  const copy = await startSite([...sets, ...following(source)], options);
  await poll(() => statusOf(copy)).toMatchObject({ shards: [{ end: 3 }] });
  await remove(source);
  await poll(() => offsetsOf(copy)).toMatchObject({ logStart: 3 });
  return { source, copy };
}

/** A mirror that has stopped, because its source has trimmed two records that it had not copied. */
async function overtaken() {
  const source = await scheduledSource();
  const copy = await startSite(following(source));
  await poll(() => statusOf(copy)).toMatchObject({ shards: [{ end: 3 }] });
  await copy.restart([]);
  await append(source.node, 'orders', ['d', 'e']);
  await shardOf(source.node, 'orders').trim(5);
  await copy.restart();
  await poll(() => statusOf(copy)).toMatchObject({ state: 'stopped' });
  return { source, copy };
}

test.each(Object.keys(REMOVALS))('a mirror follows the undo of %s after a restart, and is promoted', async (name) => {
  const { source, copy } = await afterRemoval(REMOVALS[name]);
  expect(await copy.run('mirror verify')).toMatch(/^orders: equal/);
  await copy.restart();
  await source.run('topic restore orders');
  await append(source.node, 'orders', ['d']);
  expect(await copy.run('mirror verify')).toMatch(/^orders: equal/);
  expect((await statusOf(copy)).error).toBeUndefined();
  await source.node.stop();
  await copy.run('mirror promote orders --force');
  expect(await recordsOf(copy.node, 'orders')).toEqual([...RECORDS, '3 d']);
});

test('a mirror follows a smaller trim after the undo', async () => {
  const { source, copy } = await afterRemoval();
  await copy.restart();
  await poll(() => statusOf(copy)).toMatchObject({ lagRecords: 0 });
  await source.run('topic restore orders');
  await hasRecords(copy, RECORDS);
  await shardOf(source.node, 'orders').trim(1);
  await hasRecords(copy, RECORDS.slice(1));
});

test('a mirror that was behind at the removal is resumed after the undo', async () => {
  const { source, copy } = await overtaken();
  await source.run('topic restore orders');
  await copy.run('mirror resume orders');
  await hasRecords(copy, [...RECORDS, '3 d', '4 e']);
});

test('a mirror erases the records once its source has given them up', async () => {
  const clock = leapingClock();
  const { source, copy } = await afterRemoval(undefined, UPKEEP, { clock });
  expect(await offsetsOf(copy)).toMatchObject({ keptFrom: 0 });
  await source.restart([...SCHEDULE, 'snapshots.keepDeleted=false']);
  await copy.restart([...UPKEEP, ...following(source)]);
  await poll(async () => (await offsetsOf(copy)).keptFrom).toBeUndefined();
  clock.leap(DAY);
  await poll(() => storedBytes(copy)).toBe(0);
});

test("a mirror that gets no answer erases the records after its source's `keep`", async () => {
  const clock = leapingClock();
  const { source, copy } = await afterRemoval(undefined, UPKEEP, { clock });
  await source.node.stop();
  clock.leap(6 * DAY);
  await copy.restart();
  await upkeep(shardOf(copy.node, 'orders').log);
  expect(await offsetsOf(copy)).toMatchObject({ keptFrom: 0 });
  clock.leap(2 * DAY);
  await poll(async () => (await offsetsOf(copy)).keptFrom).toBeUndefined();
  clock.leap(DAY);
  await poll(() => storedBytes(copy)).toBe(0);
});

test('a promotion gives the records up if the cluster has no scheduled snapshots', async () => {
  const { source, copy } = await afterRemoval();
  expect(await offsetsOf(copy)).toMatchObject({ keptFrom: 0 });
  await source.node.stop();
  await copy.run('mirror promote orders --force');
  await poll(async () => (await offsetsOf(copy)).keptFrom).toBeUndefined();
});

test("`topic restore` undoes the source's removal only after the promotion, with the earlier retention", async () => {
  const { source, copy } = await afterRemoval(REMOVALS['a lowered retention'], SCHEDULE);
  await nextSnapshot(copy.node);
  await poll(() => copy.node.storage.topic('orders').settings.retention.ms).toBe(1);
  expect(await copy.run('topic restore')).not.toContain('orders');
  await expect(copy.run('topic restore orders')).rejects.toThrow('exists');
  await source.node.stop();
  await copy.run('mirror promote orders --force');
  await copy.run('topic restore orders');
  expect(await recordsOf(copy.node, 'orders')).toEqual(RECORDS);
  expect(copy.node.storage.topic('orders').settings.retention.ms).toBe(7 * DAY);
});

test('the status names the records that were removed when the mirror began, and the remedy', async () => {
  const source = await scheduledSource();
  await REMOVALS['a trim'](source);
  const copy = await startSite(following(source));
  await poll(() => statusOf(copy)).toMatchObject({ shards: [{ end: 3 }] });
  await source.run('topic restore orders');
  await poll(() => copy.run('mirror status')).toMatch(/partition 0 lacks offsets 0 to 2, .* delete the topic here/);
  await copy.run('topic delete orders');
  await poll(() => recordsOf(copy.node, 'orders').catch(() => [])).toEqual(RECORDS);
  expect((await statusOf(copy)).error).toBeUndefined();
});

test('the status names an accepted gap whose records the source has brought back', async () => {
  const { source, copy } = await overtaken();
  await copy.run('mirror resume orders --accept-gap');
  await poll(() => offsetsOf(copy)).toMatchObject({ logStart: 5 });
  await source.run('topic restore orders');
  await poll(() => copy.run('mirror status')).toContain('partition 0 lacks offsets 3 to 4');
  expect(await recordsOf(copy.node, 'orders')).toEqual(RECORDS);
});

test("the status does not report what the mirror's own retention has deleted", async () => {
  const source = await scheduledSource();
  const copy = await startSite([...UPKEEP, ...following(source)]);
  await poll(() => statusOf(copy)).toMatchObject({ shards: [{ end: 3 }] });
  await copy.node.storage.alterTopic('orders', { retention: { ms: 1 } });
  await poll(() => offsetsOf(copy)).toMatchObject({ logStart: 3 });
  await append(source.node, 'orders', ['d']);
  await poll(() => statusOf(copy)).toMatchObject({ shards: [{ end: 4 }] });
  expect((await statusOf(copy)).error).toBeUndefined();
});
