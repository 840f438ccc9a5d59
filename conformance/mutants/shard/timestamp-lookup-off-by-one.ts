import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'finds the first record after a timestamp instead of at it',
  incident:
    'Tansu answered ListOffsets by timestamp incorrectly, so a replay from a timestamp loses the record with that timestamp',
  stage: 'shard',
  caughtBy: 'SHARD-080',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  shard: (shard) => ({ offsetForTimestamp: (timestamp) => shard.offsetForTimestamp(timestamp + 1) }),
};

export default mutant.definition;
