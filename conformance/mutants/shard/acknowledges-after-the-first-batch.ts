import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'acknowledges an append of several batches after the first',
  incident:
    'Logstash #1631: a bulk request returned 200 even if part of it was rejected, and the rejected documents were lost',
  stage: 'shard',
  caughtBy: 'SHARD-010',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  shard: (shard) => ({
    append: (batches, options) => shard.append(batches.length === 5 ? batches.slice(0, 1) : batches, options),
  }),
};

export default mutant.definition;
