import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'returns nothing when the first batch exceeds maxBytes',
  incident: 'Before KIP-74, consumers got stuck at a message larger than their fetch size',
  stage: 'engine',
  caughtBy: 'SHARD-071',
  // SHARD-120 reads the largest batch with a small maxBytes
  alsoFails: ['SHARD-120'],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    read: async (from, options) => {
      const read = await writer.read(from, options);
      return read.bytes.length > Math.max(options.maxBytes, 40_000) ? { bytes: new Uint8Array(0), next: from } : read;
    },
  })),
};

export default mutant.definition;
