import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'converts segment ids to lower case (a wrapper)',
  incident:
    'ArangoDB #1441: two collections whose names differed only in case shared one dump file on Windows, and one was lost',
  stage: 'engine',
  caughtBy: 'SHARD-126',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  wrapper: (engine) => ({ create: (id, options) => engine.create(id.toLowerCase(), options) }),
};

export default mutant.definition;
