import type { EngineDefinition } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

const CORRECT_ENGINE = oneFile();

export const mutant: Mutant = {
  name: 'claims that any node can recover data stored on its local disk',
  incident:
    'distribution #3901: registries behind one load balancer each had their own disk, so an upload to one was missing on the others',
  stage: 'engine',
  caughtBy: 'SHARD-286',
  alsoFails: ['SHARD-308', 'SHARD-309'],
  definition: {
    ...CORRECT_ENGINE,
    capabilities: { ...CORRECT_ENGINE.capabilities, placement: 'cluster' },
  } satisfies EngineDefinition,
};

export default mutant.definition;
