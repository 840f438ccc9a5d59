import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'returns a buffer that it later reuses',
  incident:
    'KAFKA-19012: the producer returned a buffer to its pool while the network was still sending from it, so the wrong data was sent',
  stage: 'engine',
  caughtBy: 'SHARD-076',
  alsoFails: [],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => {
    let pooled = new Uint8Array(0);
    return {
      append: (batches, options) => {
        pooled.fill(0, 0, 100);
        return writer.append(batches, options);
      },
      read: async (from, options) => {
        const { bytes, next } = await writer.read(from, options);
        pooled = Uint8Array.from(bytes);
        return { bytes: pooled, next };
      },
    };
  }),
};

export default mutant.definition;
