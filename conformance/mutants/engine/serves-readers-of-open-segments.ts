import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'serves readers of open segments',
  incident: 'Pravega #1900: unclosed ledgers were read without recovery, and some acknowledged entries were not found',
  stage: 'engine',
  caughtBy: 'SHARD-092',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    openReader: async (id) => {
      await engine.recover(id, { epoch: 1000 });
      return await engine.openReader(id);
    },
  })),
};

export default mutant.definition;
