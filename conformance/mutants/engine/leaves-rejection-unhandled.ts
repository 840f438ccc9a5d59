import { brokenWriter, type Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

export const mutant: Mutant = {
  name: 'leaves the rejection of a failed append unhandled',
  incident:
    'A background promise without a catch: in Aiven #820 the work stopped silently, and in Node the whole process exits',
  stage: 'engine',
  caughtBy: 'SHARD-136',
  // these are all the checks in which an append fails
  alsoFails: ['SHARD-011', 'SHARD-210', 'SHARD-275', 'SHARD-290'],
  needsOwnProcess: true,
  definition: brokenWriter(oneFile(), (writer) => ({
    append: (batches, options) => {
      const appended = writer.append(batches, options);
      void appended.then(() => {});
      return appended;
    },
  })),
};

export default mutant.definition;
