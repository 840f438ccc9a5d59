import { expect, it } from 'vitest';
import { cases } from '../../../../test/support/seeds.ts';
import { World } from './world.ts';

const SEEDS = cases(4);

it('each term has one leader and commits survive despite power cuts, lost messages, partitions and membership changes', async () => {
  for (let seed = 1; seed <= SEEDS; seed++)
    expect(await new World(seed).run(), `seed ${seed}: npm run sim -- --only members --seed ${seed}`).toEqual([]);
});

it('the same seed gives the same run', async () => {
  const [one, two] = [new World(1), new World(1)];
  await one.run();
  await two.run();
  expect(one.trace).toEqual(two.trace);
});
