import { brokenWriter, type Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

export const mutant: Mutant = {
  name: 'grants unlimited credit',
  incident: 'AutoMQ #397, #341: appends queued up for a slower store until the process ran out of memory',
  stage: 'engine',
  caughtBy: 'SHARD-280',
  alsoFails: [],
  definition: brokenWriter(oneFile(), () => ({ ready: () => undefined })),
};

export default mutant.definition;
