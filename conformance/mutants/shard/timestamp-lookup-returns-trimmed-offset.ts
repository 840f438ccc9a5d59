import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

export const mutant: Mutant = {
  name: 'returns a trimmed offset from a timestamp lookup',
  incident:
    'Redpanda #18112: a timestamp lookup returned an offset below the trim point, and consumers that started there were stuck out of range',
  stage: 'shard',
  // each call alone is correct; only a timestamp lookup after a trim fails, and only the random model combines the two
  caughtBy: 'SHARD-231',
  alsoFails: [],
  definition: oneFile(),
  shard: (shard) => {
    let start = 0;
    return {
      trim: async (before) => {
        start = await shard.trim(before);
        return start;
      },
      offsetForTimestamp: async (timestamp) => {
        const found = await shard.offsetForTimestamp(timestamp);
        return found === undefined || start === 0 || found.offset > start ? found : { ...found, offset: start - 1 };
      },
    };
  },
};

export default mutant.definition;
