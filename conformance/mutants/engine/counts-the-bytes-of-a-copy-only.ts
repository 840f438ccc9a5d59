import { broken, MEMORY, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'answers an ingest with a digest that it did not compute',
  incident:
    'HADOOP-18596: between stores whose checksums cannot be compared, distcp -update took a file of the same length for the same file',
  stage: 'engine',
  caughtBy: 'SHARD-060',
  // these also ingest large batches
  alsoFails: ['SHARD-069', 'SHARD-271', 'SHARD-279', 'SHARD-295'],
  definition: broken(MEMORY, (engine) => ({
    ingest: async (id, options, batches) => {
      const { bytes, crc } = await engine.ingest(id, options, batches);
      return { bytes, crc: bytes > 5000 ? 0 : crc };
    },
  })),
};

export default mutant.definition;
