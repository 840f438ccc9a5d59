import type { SegmentWriter } from '@robustmq/core';
import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'returns a writer to each of several concurrent creates of a segment',
  incident:
    'RustFS #1659, SeaweedFS #8800: checking that a name was free and then writing unconditionally let several racing writers win',
  stage: 'engine',
  caughtBy: 'SHARD-270',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => {
    const making = new Map<string, Promise<SegmentWriter>>();
    return {
      create: async (id, options) => {
        const writer = making.get(id) ?? engine.create(id, options).finally(() => making.delete(id));
        making.set(id, writer);
        return await writer;
      },
    };
  }),
};

export default mutant.definition;
