import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'keeps an aborted read waiting until its timeout',
  incident:
    'KAFKA-6529: clients that disconnected while being served were retained, each with its requests and its socket',
  stage: 'shard',
  caughtBy: 'SHARD-273',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  shard: (shard) => ({
    read: (from, { signal: _, ...options }) => shard.read(from, options),
  }),
};

export default mutant.definition;
