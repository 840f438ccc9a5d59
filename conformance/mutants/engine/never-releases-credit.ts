import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'never releases credit',
  incident:
    'Pulsar #6360: a failed send did not release the semaphore on every path, so the next sender could wait for ever',
  stage: 'engine',
  caughtBy: 'SHARD-122',
  // a caller that is waiting when the writer ends also waits for ever
  alsoFails: ['SHARD-272', 'SHARD-289'],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => {
    let left = 2 ** 25;
    return {
      append: (batches, options) => {
        left -= batches.reduce((sum, { length }) => sum + length, 0);
        return writer.append(batches, options);
      },
      ready: (bytes) => (bytes <= left ? undefined : new Promise(() => {})),
    };
  }),
};

export default mutant.definition;
