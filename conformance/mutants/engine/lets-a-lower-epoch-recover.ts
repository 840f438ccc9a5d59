import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'lets a lower epoch recover',
  incident:
    "KAFKA-7235 (KIP-380): controller requests sent before a broker's restart arrived after it, and were executed",
  stage: 'engine',
  caughtBy: 'SHARD-042',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({ recover: (id) => engine.recover(id, { epoch: 1000 }) })),
};

export default mutant.definition;
