import { viewOf, writeCrc } from '@robustmq/core/internal/batch';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

export const mutant: Mutant = {
  name: 'forgets its producers at a restart',
  incident:
    'nats-server #3272: a message id that was recognized as a duplicate, even after a purge, was stored again after a restart',
  stage: 'shard',
  caughtBy: 'SHARD-152',
  // each of these resends, after a restart, a batch stored before it
  alsoFails: ['SHARD-170', 'SHARD-285'],
  definition: oneFile(),
  shard: (shard, restartCount) => {
    let before: number | undefined;
    return {
      append: async (batches, options) => {
        before ??= (await shard.offsets()).committed;
        const own = batches.map((bytes) => bytes.slice());
        const appended = await shard.append(batches, options);
        if (restartCount === 0 || !appended.duplicate || appended.next > before) return appended;
        for (const bytes of own) {
          viewOf(bytes).setBigInt64(43, -1n);
          writeCrc(bytes);
        }
        return await shard.append(own, options);
      },
    };
  },
};

export default mutant.definition;
