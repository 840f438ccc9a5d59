import { afterAll, expect, test } from 'vitest';
import { DAY_MS, HOUR_MS, startPlantedNode, THREE_TIERS } from '../../support/planted-node.ts';

const GB = 1e9;
const node = await startPlantedNode();
afterAll(() => node.stop());

const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);
const segment = (ageMs, more = {}) => ({ ageMs, bytes: GB, offsets: 100, ...more });
const tiersOf = async (name) => (await node.api(`topics/${name}/layout`)).tiers;

/** Times become hours from now. */
function stepsOf({ next }) {
  return next.map(({ kind, to, segments, at }) => [kind, to, segments, at && Math.round((at - Date.now()) / HOUR_MS)]);
}

test('each tier has its bytes, offsets, cost and next step, and the cost agrees with the cost route', async () => {
  await node.plant('tiered', THREE_TIERS, () => [
    ...[400, 364, 100, 28, 2].map((days) => segment(days * DAY_MS)),
    segment(30 * HOUR_MS, { instance: 'local' }),
    segment(4 * HOUR_MS),
  ]);
  const { tiers, axis } = await node.api('topics/tiered/layout');
  expect(tiers).toMatchObject([
    { instance: 'local', role: 'engine', bytes: 2 * GB, offsets: 200, range: { start: 500, end: 700 } },
    { instance: 'warm', role: 'archive', afterMs: DAY_MS, bytes: 2 * GB, range: { start: 300, end: 500 } },
    { instance: 'cold', role: 'archive', segments: 3, range: { start: 0, end: 300 } },
  ]);
  expect(tiers.map(stepsOf)).toEqual([
    [
      ['waiting-move', 'warm', 1, -6],
      ['move', 'warm', 1, 20],
    ],
    [['move', 'cold', 2, 48]],
    [
      ['waiting-delete', undefined, 1, undefined],
      ['delete', undefined, 2, 24],
    ],
  ]);
  const { stored } = await node.api('topics/tiered/cost');
  expect(tiers.map(({ perMonth }) => perMonth)).toEqual(stored.map(({ perMonth }) => perMonth));
  for (const { columns, bytes } of tiers) expect(sum(columns) / bytes).toBeCloseTo(1, 6);
  const youngest = tiers.map(({ columns }) => columns.findIndex((bytes) => bytes > 0));
  const columnAt = (ageMs) => axis.edges.findLastIndex((edge) => edge <= ageMs);
  expect(youngest).toEqual([4 * HOUR_MS, 2 * DAY_MS, 100 * DAY_MS].map(columnAt));
});

test('a segment that expires before its next tier, a size limit, compaction and lost segments are told apart', async () => {
  await node.plant('short', { ...THREE_TIERS, retention: { ms: '730h' } }, () => [segment(10 * DAY_MS)]);
  expect(stepsOf((await tiersOf('short'))[1])).toEqual([['delete', undefined, 1, 490]]);
  await node.plant('sized', { retention: { ms: -1, bytes: 2 * GB } }, () =>
    [3, 2, 1].map((hours) => segment(hours * HOUR_MS)),
  );
  expect(stepsOf((await tiersOf('sized'))[0])).toEqual([['waiting-delete', undefined, 1, undefined]]);
  await node.plant('compacted', { ...THREE_TIERS, cleanup: 'compact' }, () => [
    segment(4 * DAY_MS, { compacted: true }),
    segment(3 * DAY_MS, { state: 'LOST' }),
    segment(2 * DAY_MS, { instance: 'local' }),
  ]);
  const { tiers, lostOffsets } = await node.api('topics/compacted/layout');
  expect(tiers.map(stepsOf)).toEqual([[['waiting-move', 'warm', 1, -24]], [['move', 'cold', 1, 624]], []]);
  expect(lostOffsets).toBe(100);
});

test('an empty topic has empty tiers, and producer timestamps do not affect the timeline', async () => {
  await node.api('topics', { name: 'wild', settings: THREE_TIERS });
  expect((await tiersOf('wild')).map(({ bytes, range, next }) => [bytes, range, next])).toEqual(
    Array(3).fill([0, undefined, []]),
  );
  const before = Date.now();
  await node.api('topics/wild/records', { records: [0, 8e15].map((timestamp) => ({ value: 'x', timestamp })) });
  const { tiers, now } = await node.api('topics/wild/layout');
  expect(tiers[0].offsets).toBe(2);
  expect(tiers[0].range.oldestAt).toBeGreaterThanOrEqual(before - 5);
  expect(tiers[0].range.newestAt).toBeLessThanOrEqual(now);
  expect(stepsOf(tiers[0])).toEqual([['move', 'warm', 1, 24]]);
});

test('a segment from a node whose clock was ahead counts as new', async () => {
  await node.plant('ahead', {}, () => [segment(-DAY_MS)]);
  expect((await tiersOf('ahead'))[0].columns[0]).toBe(GB);
});

test('the response is small for 1,000 shards, and pages shards and segments', async () => {
  const ages = (shard) =>
    Array.from({ length: shard === 999 ? 5000 : 1 }, (_, at) => (5000 - at) * HOUR_MS - 60_000 * 30);
  await node.plant('wide', { ...THREE_TIERS, shards: 1000 }, (shard) => ages(shard).map((ageMs) => segment(ageMs)));
  const layout = await node.api('topics/wide/layout?skip=998&shard=999&skipSegments=4995');
  expect(layout.tiers.map(({ segments }) => segments)).toEqual([24, 696, 5279]);
  expect(layout.shards).toMatchObject([
    { index: 998, end: 100, segmentCount: 1 },
    { index: 999, segmentCount: 5000, blocks: ['cold', 'warm', 'local'].map((instance) => ({ instance })) },
  ]);
  expect(layout.shards[1].segments.map(({ base }) => base)).toEqual([400, 300, 200, 100, 0]);
  expect(JSON.stringify(layout).length).toBeLessThan(12_000);
  expect(await node.requestAs('admin', 'topics/wide/layout?limit=101')).toMatchObject({ code: 'REQUEST_INVALID' });
}, 60_000);
