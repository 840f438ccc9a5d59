import type { StorageEngine } from '@robustmq/core';
import { MEMORY_ENGINE, type Mutant } from '../mutant.ts';

let newest: StorageEngine | undefined;

export const mutant: Mutant = {
  name: 'creates segments although it declares itself ingest-only (a wrapper)',
  incident:
    'ansible-documentation #1209: a refactoring removed an unintended feature that had more users than expected',
  stage: 'engine',
  caughtBy: 'SHARD-141',
  alsoFails: [],
  definition: {
    ...MEMORY_ENGINE,
    capabilities: { ...MEMORY_ENGINE.capabilities, append: false },
    open: async (ctx) => {
      newest = await MEMORY_ENGINE.open(ctx);
      return newest;
    },
  },
  // core's guard would reject the call, so the wrapper calls the engine directly
  wrapper: (engine) => {
    const unguarded = newest ?? engine;
    return {
      create: async (id, options) => {
        await engine.list({ prefix: '', limit: 1 }); // still fail if the engine is closed
        return await unguarded.create(id, options);
      },
    };
  },
};

export default mutant.definition;
