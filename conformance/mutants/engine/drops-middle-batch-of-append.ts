import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'drops the middle batch of an append',
  incident: 'SlimMessageBus #426: a large batch was published in chunks, and messages at chunk boundaries were skipped',
  stage: 'engine',
  caughtBy: 'SHARD-010',
  // SHARD-071 starts with an append of four batches
  alsoFails: ['SHARD-071'],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    append: (batches, options) =>
      writer.append(batches.length < 3 ? batches : batches.filter((_, i) => i !== batches.length >> 1), options),
  })),
};

export default mutant.definition;
