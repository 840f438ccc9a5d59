import type { SegmentWriter } from '@robustmq/core';
import { broken, MEMORY_ENGINE, type Mutant, override } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'mixes up segments that are written concurrently',
  incident:
    'redis-py #2624, 2023: after one cancelled call, each response on that connection went to the next caller. This caused a ChatGPT outage',
  stage: 'engine',
  caughtBy: 'SHARD-110',
  // SHARD-076 reads a second segment alongside the first, and SHARD-250 uses many segments
  alsoFails: ['SHARD-076', 'SHARD-250'],
  definition: broken(MEMORY_ENGINE, (engine) => {
    const writers: SegmentWriter[] = [];
    return {
      create: async (id, options) => {
        const writer = await engine.create(id, options);
        writers.push(writer);
        return override(writer, {
          read: (from, read) => (writers[from % writers.length] ?? writer).read(from, read),
        });
      },
    };
  }),
};

export default mutant.definition;
