import { MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'settles appends out of order (a wrapper)',
  incident:
    'pulsar-client-go #335: a producer that expects acknowledgements in order hung at the first out-of-order one',
  stage: 'engine',
  caughtBy: 'SHARD-002',
  // in SHARD-094, a flush finishes before the delayed append
  alsoFails: ['SHARD-094'],
  definition: MEMORY_ENGINE,
  wrapper: (engine) =>
    writerOverrides(engine, (writer) => ({
      append: async (batches, options) => {
        const appended = await writer.append(batches, options);
        if (appended.next % 10 === 1) await new Promise((resolve) => setImmediate(resolve));
        return appended;
      },
    })),
};

export default mutant.definition;
