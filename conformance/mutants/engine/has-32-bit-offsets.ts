import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'stores relative offsets in 32 bits',
  incident:
    'AutoMQ #3336: a 32-bit offset delta overflowed in a sparse compacted log, so the block looked expired and live data was deleted',
  stage: 'engine',
  caughtBy: 'SHARD-064',
  alsoFails: [],
  definition: brokenReader(MEMORY_ENGINE, (reader) => ({
    read: (from, options) => reader.read(reader.offsets().base + ((from - reader.offsets().base) >>> 0), options),
  })),
};

export default mutant.definition;
