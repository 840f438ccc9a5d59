import { StorageError } from '@robustmq/core';
import { MEMORY_ENGINE, type Mutant, override } from '../mutant.ts';

const DAY_MS = 86_400_000;

export const mutant: Mutant = {
  name: 'discards an ingested segment after one day',
  incident:
    'RobustMQ, 2026: an engine on Redis gave in-progress ingests a one-day expiry to avoid orphans; completed ones kept that expiry, and no test waited that long',
  stage: 'engine',
  caughtBy: 'SHARD-302',
  alsoFails: [],
  definition: {
    ...MEMORY_ENGINE,
    open: async (ctx) => {
      const engine = await MEMORY_ENGINE.open(ctx);
      const arrived = new Map<string, number>();
      return override(engine, {
        ingest: async (id, options, batches) => {
          const result = await engine.ingest(id, options, batches);
          arrived.set(id, ctx.clock.wall());
          return result;
        },
        openReader: async (id) => {
          if (ctx.clock.wall() - (arrived.get(id) ?? Number.POSITIVE_INFINITY) > DAY_MS)
            throw new StorageError('SEGMENT_LOST', 'The segment has expired', { where: id });
          return await engine.openReader(id);
        },
      });
    },
  },
};

export default mutant.definition;
