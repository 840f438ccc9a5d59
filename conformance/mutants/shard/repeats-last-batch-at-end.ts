import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

export const mutant: Mutant = {
  name: 'returns the last batch again for a non-waiting read at the end',
  incident: 'nats-server #1580: a durable consumer received the last stored message again on every reconnect',
  stage: 'shard',
  caughtBy: 'SHARD-072',
  alsoFails: [],
  definition: oneFile(),
  shard: (shard) => ({
    read: async (from, options) => {
      const read = await shard.read(from, options);
      const { committed, logStart } = read.offsets;
      if (read.bytes > 0 || options.maxWaitMs !== undefined || from !== committed || committed === logStart)
        return read;
      return await shard.read(from - 1, { maxBytes: options.maxBytes });
    },
  }),
};

export default mutant.definition;
