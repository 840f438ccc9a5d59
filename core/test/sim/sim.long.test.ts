import { expect, it } from 'vitest';
import { World } from './world.ts';

/** The suite `sim` runs more. */
const SEEDS = 5;
const FIRST = 1;

it('five nodes lose, duplicate and reorder nothing despite shard moves, kills, pauses, clock skew and Meta outages', async () => {
  for (let seed = FIRST; seed < FIRST + SEEDS; seed++)
    expect(await new World(seed).run(), `seed ${seed}: npm run sim -- --only nodes --seed ${seed}`).toEqual([]);
});

it('the same seed gives the same run', async () => {
  const [one, two] = [new World(7), new World(7)];
  await one.run();
  await two.run();
  expect(one.trace).toEqual(two.trace);
});
