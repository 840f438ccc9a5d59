import { forEachBatch } from '@robustmq/core';
import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'spreads all batches of an ingest into the arguments of one call',
  incident:
    'RobustMQ, 2026: the template engine applied an ingest with push(...batches). Above about 120,000 batches this threw, on every restart too, so the node stayed down',
  stage: 'engine',
  caughtBy: 'SHARD-298',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    ingest: async (id, options, batches) => {
      const times: number[] = [];
      async function* recordTimestamps(): AsyncGenerator<Uint8Array> {
        for await (const chunk of batches) {
          forEachBatch(chunk, ({ maxTimestamp }) => times.push(maxTimestamp));
          yield chunk;
        }
      }
      const result = await engine.ingest(id, options, recordTimestamps());
      Math.max(...times);
      return result;
    },
  })),
};

export default mutant.definition;
