import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

const correctEngine = oneFile();
/** Directories whose data the simulated store keeps only in memory. */
const volatileDirs = new Set<string>();

export const mutant: Mutant = {
  name: 'relies on a store that keeps data only in memory',
  incident:
    'MarkUs #7961, redis-doc #2127: a queue was stored in a Redis configured as a cache, and lost everything when Redis restarted',
  stage: 'engine',
  caughtBy: 'SHARD-303',
  alsoFails: [],
  definition: {
    ...correctEngine,
    open: (ctx) => {
      volatileDirs.add(ctx.dir);
      return correctEngine.open(ctx);
    },
  },
  restartService: async () => {
    for (const dir of volatileDirs)
      for (const name of await readdir(dir).catch(() => []))
        if (name.endsWith('.one')) await rm(join(dir, name), { force: true });
  },
};

export default mutant.definition;
