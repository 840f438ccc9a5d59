import { broken, MEMORY, type Mutant, override } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'writes back with a checkpoint the end that it had read before',
  incident:
    'Ours, 2026: the suite passed such an engine, since it took checkpoints of idle writers only. Core takes them under load',
  stage: 'engine',
  caughtBy: 'SHARD-305',
  alsoFails: [],
  definition: broken(MEMORY, (engine) => {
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
