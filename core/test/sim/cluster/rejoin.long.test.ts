import { expect, it } from 'vitest';
import { REJOINS, RejoinWorld } from './rejoin-world.ts';

it.each(Object.keys(REJOINS).map((name, seed) => [name, seed]))('nothing is lost when %s', async (_name, seed) => {
  expect(await new RejoinWorld(seed).run(), `npm run sim -- --only rejoin --seed ${seed}`).toEqual([]);
});
