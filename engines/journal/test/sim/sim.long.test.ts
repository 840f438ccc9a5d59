import { expect, it } from 'vitest';
import { cases } from '../../../../test/support/seeds.ts';
import { World } from './world.ts';

const SEEDS = cases(24);

it('no acknowledged record is lost under crashes, pauses, partitions, wipes and corruption', async () => {
  for (let seed = 1; seed <= SEEDS; seed++)
    expect(await new World(seed).run(), `seed ${seed}: npm run sim:journal -- --seed ${seed}`).toEqual([]);
});

it('the same seed gives the same run', async () => {
  const [one, two] = [new World(5), new World(5)];
  await one.run();
  await two.run();
  expect(one.trace).toEqual(two.trace);
});
