import { expect, test } from 'vitest';
import { advanceUntil } from '../../../core/test/advance-until.ts';
import { append, createSegment, nodesOf } from './nodes.ts';
import { World } from './sim/world.ts';

test.each([1200, 3500])('writes continue on all replicas when each takes %i ms to respond', async (ms) => {
  const { world, writer } = await openSegment();
  world.network.delayMs = ms / 2;
  await finish(world, append(writer, 0, 10));
  expect(writer.offsets().committed).toBe(10);
  expect((await world.rows()).map(nodesOf)).toEqual([[1, 2, 3]]);
});

test('writes continue when the last replica of a quorum becomes slow', async () => {
  const { world, writer } = await openSegment();
  world.machines[2].process.pause();
  await finish(world, append(writer, 0, 1));
  await world.clock.advance(1500);
  expect((await world.rows()).map(nodesOf)).toEqual([[1, 2]]);

  world.network.delayMs = 1000;
  await finish(world, append(writer, 1, 10));
  expect(writer.offsets().committed).toBe(10);

  world.machines[1].process.pause();
  const since = world.clock.monotonic();
  await expect(finish(world, append(writer, 10, 11))).rejects.toMatchObject({ code: 'TIMEOUT' });
  expect(world.clock.monotonic() - since).toBeLessThan(5500);
});

/** Three nodes without random faults, of which the first writes a segment. */
async function openSegment() {
  const world = new World(0);
  for (const part of [world.weather, world.network, ...world.machines.map(({ disk }) => disk)]) part.calm = true;
  world.isOver = true;
  await finish(world, Promise.all([1, 2, 3].map((node) => world.start(node))));
  return { world, writer: await finish(world, createSegment(world.machines[0].engine, 'a')) };
}

function finish({ clock }, work) {
  return advanceUntil(clock, work, 50);
}
