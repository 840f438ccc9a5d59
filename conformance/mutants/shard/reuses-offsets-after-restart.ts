import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'reuses offsets after a restart',
  incident: 'nats-server #1721: a stream whose messages were all deleted forgot its next sequence number on restart',
  stage: 'shard',
  caughtBy: 'SHARD-160',
  // SHARD-163 checks the same on a log that was trimmed until empty
  alsoFails: ['SHARD-163'],
  definition: MEMORY_ENGINE,
  shard: (shard, restartCount) => {
    let start: number | undefined;
    return {
      append: async (batches, options) => {
        const appended = await shard.append(batches, options);
        start ??= appended.base;
        return restartCount === 0
          ? appended
          : { ...appended, base: appended.base - start, next: appended.next - start };
      },
    };
  },
};

export default mutant.definition;
