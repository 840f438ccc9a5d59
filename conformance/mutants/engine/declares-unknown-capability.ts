import type { EngineCapabilities } from '@robustmq/core';
import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

const more = { replication: 3 };

export const mutant: Mutant = {
  name: 'declares a capability that the contract does not define',
  incident:
    'Govcraft/emergent #44, 2026: a retention setting was accepted but never read. Users trust a claim even if nothing checks it',
  stage: 'engine',
  caughtBy: 'SHARD-140',
  alsoFails: [],
  definition: {
    ...MEMORY_ENGINE,
    capabilities: { ...MEMORY_ENGINE.capabilities, ...more } satisfies EngineCapabilities,
  },
};

export default mutant.definition;
