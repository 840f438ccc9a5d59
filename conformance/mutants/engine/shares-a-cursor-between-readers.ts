import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'shares a cursor between reads',
  incident: 'Pulsar #18723: two readers of one offloaded ledger moved a shared position',
  stage: 'engine',
  caughtBy: 'SHARD-074',
  // these read while other appends settle
  alsoFails: ['SHARD-033', 'SHARD-291'],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => {
    let cursor = 0;
    return {
      read: async (from, options) => {
        cursor = from;
        await null;
        return await writer.read(cursor, options);
      },
    };
  }),
};

export default mutant.definition;
