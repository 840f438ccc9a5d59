import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'falls back to its checkpoint whenever a loss is accepted',
  incident:
    'RobustMQ, 2026: the suite passed such an engine because it never accepted a loss. An operator who accepts the loss of one segment loses the tails of intact ones',
  stage: 'engine',
  caughtBy: 'SHARD-307',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    recover: async (id, options) => {
      const recovered = await engine.recover(id, options);
      const { checkpoint } = recovered;
      return options.acceptLoss && checkpoint ? { end: checkpoint.at, checkpoint, mayBeShort: true } : recovered;
    },
  })),
};

export default mutant.definition;
