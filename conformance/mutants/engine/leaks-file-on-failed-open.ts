import { openSync } from 'node:fs';
import type { EngineDefinition } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

const CORRECT_ENGINE = oneFile();

export const mutant: Mutant = {
  name: 'leaks a file descriptor when it fails to open',
  incident:
    'librdkafka #4456, and RobustMQ: a start that failed at a later step left open what earlier steps had opened, so each attempt leaked more',
  stage: 'engine',
  caughtBy: 'SHARD-278',
  alsoFails: [],
  definition: {
    ...CORRECT_ENGINE,
    open: async (ctx) => {
      try {
        return await CORRECT_ENGINE.open(ctx);
      } catch (error) {
        openSync('/dev/null', 'r');
        throw error;
      }
    },
  } satisfies EngineDefinition,
};

export default mutant.definition;
