import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'lets an ingest overwrite a segment that it wrote itself',
  incident:
    'Guava #515, Bun #20462: copying a file onto itself emptied it first. A copy with the same key as its source destroys the source',
  stage: 'engine',
  caughtBy: 'SHARD-068',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => {
    const written = new Set<string>();
    return {
      create: async (id, options) => {
        written.add(id);
        return await engine.create(id, options);
      },
      ingest: async (id, options, batches) => {
        if (written.has(id)) await engine.delete(id);
        return await engine.ingest(id, options, batches);
      },
    };
  }),
};

export default mutant.definition;
