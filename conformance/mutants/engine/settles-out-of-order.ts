import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'settles appends out of order',
  incident:
    'pulsar-client-go #335: a producer that expects acknowledgements in order hung at the first out-of-order one',
  stage: 'engine',
  caughtBy: 'SHARD-002',
  alsoFails: [],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    append: async (batches, options) => {
      const appended = await writer.append(batches, options);
      if (appended.next % 10 === 1) await new Promise((resolve) => setImmediate(resolve));
      return appended;
    },
  })),
};

export default mutant.definition;
