import { silentLogger } from '@robustmq/core';
import { expect, onTestFinished, test, vi } from 'vitest';
import { advanceUntil } from '../../../core/test/advance-until.ts';
import { RemoteReplica } from '../src/replica/remote-replica.ts';
import { SegmentRows } from '../src/segment-rows.ts';
import { throttle } from '../src/upkeep/throttle.ts';
import { append, createSegment, nodesOf } from './nodes.ts';
import { World } from './sim/world.ts';

const SEGMENTS = 260;
/** The seed of a layout with a fourth node. */
const FOUR_NODES = 6;

test("a replica's restart changes only the rows of segments that were written meanwhile", async () => {
  const { world, writers, finish, maintain, puts } = await openSegments();
  world.kill(world.machines[2]);
  await maintain();
  expect(puts.all).toBe(0);
  await finish(append(writers[0], 1, 2));
  await world.clock.advance(2000);
  expect(nodesOf(writers[0].row)).toEqual([1, 2]);
  expect(puts.all).toBe(1);

  await finish(world.start(3));
  world.kill(world.machines[1]);
  await finish(append(writers[1], 1, 2));
  expect(writers[1].offsets().committed).toBe(2);
});

test('a replica that stays away is dropped from 16 segments at a time, and catches up with 16 at a time', async () => {
  const { world, writers, finish, maintain, puts } = await openSegments();
  world.kill(world.machines[2]);
  await maintain();
  await world.clock.advance(2000);
  await maintain();
  expect(puts).toMatchObject({ all: SEGMENTS, mostAtOnce: 16 });

  await finish(world.start(3));
  await maintain();
  expect(writers.filter((writer) => writer.offsets().sealed)).toHaveLength(SEGMENTS);
  expect(puts.mostAtOnce).toBe(16);

  puts.mostAtOnce = 0;
  await maintain(3);
  await world.clock.advance(10_000);
  expect(puts.mostAtOnce).toBe(16);
  expect((await world.rows()).filter((row) => nodesOf(row).length === 3)).toHaveLength(SEGMENTS);
});

test('a replica that many segments lose together causes one warning', async () => {
  const warn = vi.spyOn(silentLogger, 'warn');
  onTestFinished(() => warn.mockRestore());
  const { world, finish, create } = await startNodes();
  const writers = await finish(create(10));
  world.kill(world.machines[2]);
  await finish(Promise.all(writers.map((writer) => append(writer, 0, 1))));
  await world.clock.advance(5000);
  expect(writers.map(({ row }) => nodesOf(row))).toEqual(Array(10).fill([1, 2]));
  expect(warn.mock.calls.filter(([, message]) => message.startsWith('a replica is unresponsive'))).toHaveLength(1);
});

test('a burst of new segments waits for a replica that is busy', async () => {
  const { world, finish, create } = await startNodes();
  const { process } = world.machines[2];
  process.pause();
  world.clock.timer(700, () => process.resume());
  const copies = vi.spyOn(RemoteReplica.prototype, 'create');
  onTestFinished(() => copies.mockRestore());
  const created = create(100);
  await finish(world.pause(250));
  expect(copies).toHaveBeenCalledTimes(2 * 64);
  // the first 16 are not yet a burst
  expect((await finish(created)).filter(({ row }) => row.replicas.length === 3)).toHaveLength(84);
});

test('a burst of new segments waits only once for a replica that hangs', async () => {
  const { world, finish, create } = await startNodes();
  world.machines[2].process.pause();
  const began = world.clock.monotonic();
  await finish(create(SEGMENTS));
  expect(world.clock.monotonic() - began).toBeLessThan(1200);
});

test('idle segments drop a silent replica at once if another node can take its place', async () => {
  const { world, writers, finish, maintain } = await openSegments(FOUR_NODES);
  await finish(world.start(4));
  world.kill(world.machines[2]);
  await maintain();
  expect(writers.filter(({ row }) => nodesOf(row).includes(3))).toHaveLength(0);
});

test('concurrent copies share the rate limit', async () => {
  const { clock } = new World(0);
  const { signal } = new AbortController();
  const pace = throttle({ clock, signal, bytesPerSecond: 1000, slowAppendMs: 1000, synced: async () => {} });
  let chunks = 0;
  for (let copy = 0; copy < 4; copy++) void pace(1000).then(() => chunks++);
  await clock.advance(0);
  await clock.advance(2500);
  expect(chunks).toBe(2);
});

/** Three nodes without random faults. */
async function startNodes(seed = 0) {
  const world = new World(seed);
  const finish = (work) => advanceUntil(world.clock, work, 50);
  for (const part of [world.weather, world.network, ...world.machines.map(({ disk }) => disk)]) part.calm = true;
  world.isOver = true;
  await finish(Promise.all([1, 2, 3].map((node) => world.start(node))));
  const { engine } = world.machines[0];
  const create = (length) => Promise.all(Array.from({ length }, (_, at) => createSegment(engine, `s${at}`)));
  return { world, finish, create };
}

/** The first node has written a record to each of many segments. */
async function openSegments(seed = 0) {
  const { world, finish, create } = await startNodes(seed);
  const writers = await finish(create(SEGMENTS));
  await finish(Promise.all(writers.map((writer) => append(writer, 0, 1))));
  await world.clock.advance(500);
  const maintain = (node = 1) =>
    finish(world.machines[node - 1].engine.maintain({ requestBudget: 100, signal: new AbortController().signal }));
  return { world, writers, finish, maintain, puts: countPuts(world.clock) };
}

/** Counts the changes of segment rows, and makes each slow enough for concurrent ones to overlap. */
function countPuts(clock) {
  const counts = { all: 0, pending: 0, mostAtOnce: 0 };
  const { put } = SegmentRows.prototype;
  const spy = vi.spyOn(SegmentRows.prototype, 'put').mockImplementation(async function (...args) {
    counts.all++;
    counts.mostAtOnce = Math.max(counts.mostAtOnce, ++counts.pending);
    await new Promise((resolve) => clock.timer(200, resolve));
    return put.apply(this, args).finally(() => counts.pending--);
  });
  onTestFinished(() => spy.mockRestore());
  return counts;
}
