import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import type { Frame } from '../one-file/one-file-log.ts';

class Broken extends OneFileEngine {
  protected override replay(frame: Frame): void {
    if (frame.step.does !== 'delete') super.replay(frame);
  }
}

export const mutant: Mutant = {
  name: 'brings deleted segments back after a restart',
  incident:
    'Bitcask #82: a merge dropped a tombstone but kept the older file with the key, so deleted data was served again after a restart',
  stage: 'engine',
  caughtBy: 'SHARD-103',
  // SHARD-210 deletes a segment and restarts
  alsoFails: ['SHARD-210'],
  // these randomized checks are time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-200', 'SHARD-297'],
  definition: oneFile(Broken),
};

export default mutant.definition;
