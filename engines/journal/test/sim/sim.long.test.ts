import { expect, it } from 'vitest';
import { cases } from '../../../../test/support/seeds.ts';
import { World } from './world.ts';

const SEEDS = cases(24);

it('no acknowledged record is lost under crashes, pauses, partitions, wipes and corruption', async () => {
  let moves = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    const world = new World(seed);
    expect(await world.run(), `seed ${seed}: npm run sim:journal -- --seed ${seed}`).toEqual([]);
    moves += world.moves;
  }
  expect(moves).toBeGreaterThan(0);
});

it('the same seed gives the same run', async () => {
  const [one, two] = [new World(5), new World(5)];
  await one.run();
  await two.run();
  expect(one.trace).toEqual(two.trace);
});
