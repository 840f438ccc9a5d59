import type { EngineDefinition } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

const CORRECT_ENGINE = oneFile();

export const mutant: Mutant = {
  name: 'opens a directory that another instance has open',
  incident:
    'urbit #818, Dgraph #1185: two processes were started on one directory, and both wrote to its log until it was corrupt',
  stage: 'engine',
  caughtBy: 'SHARD-277',
  alsoFails: [],
  definition: {
    ...CORRECT_ENGINE,
    open: (ctx) => CORRECT_ENGINE.open({ ...ctx, lock: async () => ({ release: async () => {} }) }),
  } satisfies EngineDefinition,
};

export default mutant.definition;
