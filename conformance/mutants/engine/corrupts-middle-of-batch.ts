import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'corrupts eight bytes in the middle of a large batch',
  incident:
    'nats-server #2241: an extended header was written into a buffer that also held other data, which corrupted the payload',
  stage: 'engine',
  caughtBy: 'SHARD-001',
  // each of these reads batches of more than 1000 bytes, or writes them to many segments at once
  alsoFails: ['SHARD-010', 'SHARD-071', 'SHARD-074', 'SHARD-077', 'SHARD-120', 'SHARD-250', 'SHARD-289', 'SHARD-291'],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    append: (batches, options) =>
      writer.append(
        batches.map((bytes) => {
          const copy = Buffer.from(bytes);
          if (copy.length > 1000) copy.fill(0, copy.length >> 1, (copy.length >> 1) + 8);
          return copy;
        }),
        options,
      ),
  })),
};

export default mutant.definition;
