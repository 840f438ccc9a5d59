import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'fails a flush for no reason',
  incident: 'fluent-bit #5593: 5000 messages were still queued in its Kafka output at shutdown, and were lost',
  stage: 'engine',
  caughtBy: 'SHARD-094',
  alsoFails: [],
  definition: brokenWriter(MEMORY_ENGINE, () => ({ flush: () => Promise.reject(new Error('no')) })),
};

export default mutant.definition;
