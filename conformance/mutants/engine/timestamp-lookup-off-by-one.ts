import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'finds the first batch after a timestamp instead of at it',
  incident:
    'Tansu answered ListOffsets by timestamp incorrectly. With an off-by-one error, a consumer that resumes at a timestamp loses the record with exactly that timestamp',
  stage: 'engine',
  caughtBy: 'SHARD-081',
  // SHARD-082 runs the same lookup on many batches
  alsoFails: ['SHARD-082'],
  definition: brokenReader(MEMORY_ENGINE, (reader) => ({
    offsetForTimestamp: (timestamp) => reader.offsetForTimestamp(timestamp + 1),
  })),
};

export default mutant.definition;
