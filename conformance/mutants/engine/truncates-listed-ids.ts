import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'truncates listed ids to 100 characters',
  incident:
    'RobustMQ, 2026: a variant of the template engine stored long ids correctly but truncated them in listings, so the leftover segments of a deleted topic were never found',
  stage: 'engine',
  caughtBy: 'SHARD-300',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    list: async (options) => (await engine.list(options)).map((id) => id.slice(0, 100)),
  })),
};

export default mutant.definition;
