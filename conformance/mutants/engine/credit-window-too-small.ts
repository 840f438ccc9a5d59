import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'has a credit window that fits only one maximum-size batch',
  incident:
    'zio #11187: a caller that requested more permits than a semaphore has waited for ever, as did all later callers, however few they requested',
  stage: 'engine',
  caughtBy: 'SHARD-121',
  alsoFails: [],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    ready: (bytes) => (bytes <= MEMORY_ENGINE.capabilities.maxBatchBytes ? writer.ready(bytes) : new Promise(() => {})),
  })),
};

export default mutant.definition;
