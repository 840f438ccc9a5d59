import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { FULL_DISK_MUTANTS } from './cluster/full-disk-world.ts';
import * as ofCluster from './cluster/mutants.ts';
import { REJOIN_MUTANTS } from './cluster/rejoin-world.ts';
import { MUTANTS } from './mutants.ts';

const ALL = [MUTANTS, FULL_DISK_MUTANTS, REJOIN_MUTANTS, ...Object.values(ofCluster)].flat();

test.each(ALL)('each line that "$name" changes occurs exactly once', ({ changes }) => {
  for (const { file, from } of changes)
    expect(readFileSync(new URL(`../../src/${file}`, import.meta.url), 'utf8').split(from), file).toHaveLength(2);
});
