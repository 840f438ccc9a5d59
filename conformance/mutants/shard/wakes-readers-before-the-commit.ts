import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'wakes readers before the commit',
  incident: 'KAFKA-14334: a long poll on a follower was not rechecked when records arrived, so it kept waiting',
  stage: 'shard',
  caughtBy: 'SHARD-162',
  // the long-polling reader of SHARD-273 also gets nothing
  alsoFails: ['SHARD-273'],
  definition: MEMORY_ENGINE,
  shard: (shard) => {
    let wake: () => void = () => {};
    return {
      append: (batches, options) => {
        const appending = shard.append(batches, options);
        wake();
        return appending;
      },
      read: async (from, options) => {
        const woken = new Promise<void>((resolve) => {
          wake = resolve;
        });
        const early = async (): ReturnType<typeof shard.read> => {
          await woken;
          return await shard.read(from, { maxBytes: options.maxBytes });
        };
        return await (options.maxWaitMs === undefined
          ? shard.read(from, options)
          : Promise.race([shard.read(from, options), early()]));
      },
    };
  },
};

export default mutant.definition;
