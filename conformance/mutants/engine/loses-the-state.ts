import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'loses the state of a sealed segment',
  incident:
    'Tansu stored producer state separately from the data, so after a crash between the two writes a retry was dropped or stored twice',
  stage: 'engine',
  caughtBy: 'SHARD-023',
  // these read the state of an ingested segment and the largest state through the same reader
  alsoFails: ['SHARD-060', 'SHARD-125'],
  definition: brokenReader(MEMORY_ENGINE, () => ({ state: async () => new Uint8Array(0) })),
};

export default mutant.definition;
