import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'ignores zero and negative timestamps',
  incident:
    "Redpanda #4010: a batch older than its segment's timestamp had a negative delta in the index, which decoded to the wrong timestamp",
  stage: 'engine',
  caughtBy: 'SHARD-082',
  alsoFails: [],
  definition: brokenReader(MEMORY_ENGINE, (reader) => ({
    offsetForTimestamp: (timestamp) => reader.offsetForTimestamp(Math.max(1, timestamp)),
  })),
};

export default mutant.definition;
