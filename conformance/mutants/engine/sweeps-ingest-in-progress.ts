import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'sweeps an ingest that is still in progress',
  incident:
    'SlateDB RFC-29: an uploaded but unpublished object looks like garbage to a collector that relies on the timestamp in its name',
  stage: 'engine',
  caughtBy: 'SHARD-279',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => {
    const arriving = new Set<string>();
    const swept = new Set<string>();
    return {
      ingest: async (id, options, batches) => {
        arriving.add(id);
        const result = await engine.ingest(id, options, batches).finally(() => arriving.delete(id));
        // the published pointer now refers to deleted data
        if (swept.delete(id)) await engine.delete(id);
        return result;
      },
      maintain: async ({ requestBudget }) => {
        if (requestBudget > 0) for (const id of arriving) swept.add(id);
      },
    };
  }),
};

export default mutant.definition;
