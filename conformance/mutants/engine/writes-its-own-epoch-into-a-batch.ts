import { viewOf } from '@robustmq/core/internal/batch';
import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'overwrites the leader epoch of each batch',
  incident:
    "KAFKA-18723: no checksum covers a batch's leader epoch, and followers accepted whatever they were sent, even with an epoch above their own",
  stage: 'engine',
  caughtBy: 'SHARD-006',
  alsoFails: [],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    append: (batches, options) => {
      const own = batches.map((bytes) => bytes.slice());
      for (const bytes of own) viewOf(bytes).setInt32(12, 0);
      return writer.append(own, options);
    },
  })),
};

export default mutant.definition;
