import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

const sound = oneFile();
/** Directories whose data the simulated store keeps only in memory. */
const held = new Set<string>();

export const mutant: Mutant = {
  name: 'trusts a store that has everything in its memory',
  incident:
    'MarkUs #7961, redis-doc #2127: a queue lay in a Redis that was set up as a cache. As that was started again, everything in it was gone',
  stage: 'engine',
  caughtBy: 'SHARD-303',
  alsoFails: [],
  definition: {
    ...sound,
    open: (ctx) => {
      held.add(ctx.dir);
      return sound.open(ctx);
    },
  },
  restartService: async () => {
    for (const dir of held)
      for (const name of await readdir(dir).catch(() => []))
        if (name.endsWith('.one')) await rm(join(dir, name), { force: true });
  },
};

export default mutant.definition;
