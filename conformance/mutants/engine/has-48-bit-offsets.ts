import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

const BYTES = 6;

export const mutant: Mutant = {
  name: 'stores the offsets of its time index in 48 bits',
  incident:
    "Redpanda #4035: an index stored timestamps in 32 bits with no guarantee that they fit. Node's writeUIntBE makes it tempting to store an offset in six bytes",
  stage: 'engine',
  caughtBy: 'SHARD-005',
  alsoFails: [],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    offsetForTimestamp: async (timestamp) => {
      const offset = await writer.offsetForTimestamp(timestamp);
      return offset === undefined ? undefined : offset % 2 ** (8 * BYTES);
    },
  })),
};

export default mutant.definition;
