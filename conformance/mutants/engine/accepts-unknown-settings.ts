import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'accepts unknown settings',
  incident: 'Heka #124: unknown settings were silently ignored, so a typo left the default in effect',
  stage: 'engine',
  caughtBy: 'SHARD-142',
  alsoFails: [],
  definition: { ...MEMORY_ENGINE, configSchema: { ...MEMORY_ENGINE.configSchema, additionalProperties: true } },
};

export default mutant.definition;
