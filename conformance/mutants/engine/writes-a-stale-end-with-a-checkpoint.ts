import { broken, MEMORY_ENGINE, type Mutant, override } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'writes a stale end offset with a checkpoint',
  incident:
    'RobustMQ, 2026: the suite passed such an engine because it checkpointed only idle writers. Core takes checkpoints under load',
  stage: 'engine',
  caughtBy: 'SHARD-305',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => {
    const staleEnds = new Map<string, number>();
    return {
      create: async (id, options) => {
        const writer = await engine.create(id, options);
        return override(writer, {
          append: (batches, options) => {
            staleEnds.delete(id);
            return writer.append(batches, options);
          },
          checkpoint: async (checkpoint) => {
            const { committed } = writer.offsets();
            await writer.checkpoint?.(checkpoint);
            // simulates the round trip between reading the row and writing it
            await new Promise((resolve) => setImmediate(resolve));
            staleEnds.set(id, committed);
          },
        });
      },
      recover: async (id, options) => {
        const recovered = await engine.recover(id, options);
        return { ...recovered, end: staleEnds.get(id) ?? recovered.end };
      },
    };
  }),
};

export default mutant.definition;
