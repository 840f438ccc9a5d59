import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import { OneFileLog } from '../one-file/one-file-log.ts';

class Broken extends OneFileLog {
  protected override wasDamagedPartSynced(): boolean {
    return false;
  }
}

export const mutant: Mutant = {
  name: 'truncates at mid-log corruption as if it were a torn tail',
  incident:
    'BookKeeper #2908: a corrupt entry log returned "no such entry", so recovery closed the ledger there and dropped all acknowledged entries after it',
  stage: 'engine',
  caughtBy: 'SHARD-223',
  // sealed segments are stored in the middle of the same file
  alsoFails: ['SHARD-222', 'SHARD-281'],
  definition: oneFile(OneFileEngine, Broken),
};

export default mutant.definition;
