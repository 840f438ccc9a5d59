import { isStorageError, StorageError } from '@robustmq/core';
import { MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'reports an aborted in-flight append as not applied (a wrapper)',
  incident:
    'cockroachdb/jepsen #37: an ambiguous result was recorded as a failure. A retry after that creates a duplicate',
  stage: 'engine',
  caughtBy: 'SHARD-124',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  wrapper: (engine) =>
    writerOverrides(engine, (writer) => ({
      append: (batches, options) =>
        writer.append(batches, options).catch((error: unknown) => {
          throw isStorageError(error, 'ABORTED')
            ? new StorageError('ABORTED', 'The append was aborted', { outcome: 'none' })
            : error;
        }),
    })),
};

export default mutant.definition;
