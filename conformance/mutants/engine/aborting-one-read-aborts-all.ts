import { type SegmentRead, StorageError } from '@robustmq/core';
import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'aborts all reads of an offset when the first is aborted',
  incident:
    "SpiceDB #925, Bucketeer #2552: identical reads were merged under the first caller's context, so all failed when that caller disconnected",
  stage: 'engine',
  caughtBy: 'SHARD-291',
  alsoFails: [],
  definition: brokenReader(MEMORY_ENGINE, (reader) => {
    const sharedReads = new Map<string, Promise<SegmentRead>>();
    return {
      read: (from, options) => {
        const key = `${from} ${options.maxBytes}`;
        const startRead = async (): Promise<SegmentRead> => {
          await new Promise((resolve) => setImmediate(resolve));
          if (options.signal?.aborted === true) throw new StorageError('ABORTED', 'The read was aborted');
          return await reader.read(from, options);
        };
        const sharedRead = sharedReads.get(key) ?? startRead().finally(() => sharedReads.delete(key));
        sharedReads.set(key, sharedRead);
        return sharedRead;
      },
    };
  }),
};

export default mutant.definition;
