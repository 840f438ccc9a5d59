import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import { OneFileLog } from '../one-file/one-file-log.ts';

class Broken extends OneFileLog {
  protected override wasDamagedPartSynced(): boolean {
    return true;
  }
}

export const mutant: Mutant = {
  name: 'treats a torn tail as corruption, and fails to open',
  incident:
    'etcd #5230: a write torn at a page boundary was treated as corruption, so first one member and then most could not start',
  stage: 'engine',
  caughtBy: 'SHARD-220',
  alsoFails: ['SHARD-210'],
  // these randomized checks are time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-200', 'SHARD-297', 'SHARD-221'],
  definition: oneFile(OneFileEngine, Broken),
};

export default mutant.definition;
