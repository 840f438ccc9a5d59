import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'fails maintenance when its request budget is zero',
  incident:
    'IoTDB #11774: a negative rate limit, meant as unlimited, made the compaction rate limiter throw, so maintenance failed because of its budget',
  stage: 'engine',
  caughtBy: 'SHARD-143',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, () => ({
    maintain: async ({ requestBudget }) => {
      if (requestBudget < 1) throw new Error('the request budget is too small');
    },
  })),
};

export default mutant.definition;
