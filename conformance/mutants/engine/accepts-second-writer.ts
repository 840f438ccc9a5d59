import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'accepts a second writer for a segment',
  incident: 'Cilium #44886: opening a log for writing truncated it, so entries that were not rewritten were lost',
  stage: 'engine',
  caughtBy: 'SHARD-054',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    create: async (id, options) => {
      await engine.delete(id);
      return await engine.create(id, options);
    },
  })),
};

export default mutant.definition;
