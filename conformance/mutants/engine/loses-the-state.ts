import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'loses the state of a sealed segment',
  incident:
    'Tansu stored producer state separately from the data, so after a crash between the two writes a retry was dropped or stored twice',
  stage: 'engine',
  caughtBy: 'SHARD-023',
  // these checks also read a segment's state through a reader: that of an ingested segment, and one of the maximum size
  alsoFails: ['SHARD-060', 'SHARD-125'],
  definition: brokenReader(MEMORY_ENGINE, () => ({ state: async () => new Uint8Array(0) })),
};

export default mutant.definition;
