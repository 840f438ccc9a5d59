import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'does not delete',
  incident: 'Aiven #590, KAFKA-17428: objects of failed and expired copies stayed in the bucket and were still billed',
  stage: 'engine',
  caughtBy: 'SHARD-100',
  // these checks delete, respectively, a segment that has a writer, one of many segments, and a segment before
  // maintenance runs
  alsoFails: ['SHARD-101', 'SHARD-250', 'SHARD-279'],
  definition: broken(MEMORY_ENGINE, () => ({ delete: async () => {} })),
};

export default mutant.definition;
