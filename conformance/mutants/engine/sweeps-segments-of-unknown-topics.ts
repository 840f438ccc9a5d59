import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'treats a segment without settings as an orphan',
  incident:
    'RobustMQ, 2026: the suite passed such an engine because it passed no `configs` to `maintain`. In production, `configs` has no settings for archived segments',
  stage: 'engine',
  caughtBy: 'SHARD-279',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    maintain: async (options) => {
      await engine.maintain?.(options);
      if (options.configs === undefined) return;
      for (const id of await engine.list({ prefix: '', limit: 100 }))
        if (options.configs.of(id) === undefined) await engine.delete(id);
    },
  })),
};

export default mutant.definition;
