import { join } from 'node:path';
import { expect, it } from 'vitest';
import { withBrokenCopy } from '../../../../test/support/broken-copy.ts';
import { cases, seed as firstSeed } from '../../../../test/support/seeds.ts';
import { FOUNDING_MUTANTS } from './mutants.ts';
import { World } from './world.ts';

const META = join(import.meta.dirname, '../../..');

it('any order of starts, lost and late answers, crashes and wiped disks end with exactly one cluster', () => {
  for (let seed = firstSeed; seed < firstSeed + cases(300); seed++)
    expect(new World(seed).run(), `npm run sim -- --only founding --seed ${seed}`).toEqual([]);
});

it.each(FOUNDING_MUTANTS)('the simulation finds two clusters if $name', (mutant) =>
  withBrokenCopy(META, mutant, 'raft/founding.ts', (source) => {
    let violation: string | undefined;
    for (let seed = 1; seed <= 200 && violation === undefined; seed++) [violation] = new World(seed, source).run();
    expect(violation).toMatch(/^two clusters/);
  }),
);
