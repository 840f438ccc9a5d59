import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'leaves a timer behind when it is closed',
  incident: 'no-kafka #90: a timer outlived its connection and kept an otherwise idle process alive for seconds',
  stage: 'engine',
  caughtBy: 'SHARD-134',
  // SHARD-251 counts timers with many segments open
  alsoFails: ['SHARD-251'],
  definition: {
    ...MEMORY_ENGINE,
    open: async (ctx) => {
      ctx.clock.timer(60_000, () => {});
      return await MEMORY_ENGINE.open(ctx);
    },
  },
};

export default mutant.definition;
