import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'repeats an id at a page boundary',
  incident:
    'SeaweedFS #10496: on versioned buckets, a listing resumed at the last key instead of after it, which breaks any count or sweep based on it',
  stage: 'engine',
  caughtBy: 'SHARD-102',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    list: async (options) => {
      const page = await engine.list(options);
      return options.after === undefined ? page : [options.after, ...page].slice(0, options.limit);
    },
  })),
};

export default mutant.definition;
