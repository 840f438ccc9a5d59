import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

export const mutant: Mutant = {
  name: 'forgets a trim after a restart',
  incident: 'jgroups-raft #9: a truncation was forgotten when the log was closed and reopened',
  stage: 'shard',
  caughtBy: 'SHARD-163',
  alsoFails: [],
  definition: oneFile(),
  shard: (shard, restartCount) => ({
    offsets: async () => ({ ...(await shard.offsets()), ...(restartCount > 0 ? { logStart: 0 } : {}) }),
  }),
};

export default mutant.definition;
