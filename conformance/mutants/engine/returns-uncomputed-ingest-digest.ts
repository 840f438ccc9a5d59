import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'returns a digest that it did not compute from an ingest',
  incident:
    'HADOOP-18596: between stores whose checksums cannot be compared, distcp -update treated files of the same length as identical',
  stage: 'engine',
  caughtBy: 'SHARD-060',
  // these also ingest large batches
  alsoFails: ['SHARD-069', 'SHARD-271', 'SHARD-279', 'SHARD-295'],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    ingest: async (id, options, batches) => {
      const { bytes, crc } = await engine.ingest(id, options, batches);
      return { bytes, crc: bytes > 5000 ? 0 : crc };
    },
  })),
};

export default mutant.definition;
