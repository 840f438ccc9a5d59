import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import type { Frame } from '../one-file/one-file-log.ts';

class Broken extends OneFileEngine {
  protected override replay(frame: Frame): void {
    if (frame.step.does !== 'publish') super.replay(frame);
  }
}

export const mutant: Mutant = {
  name: 'forgets ingested segments at a restart',
  incident:
    'LizardFS #577: the chunks were safe, but their metadata was only in memory, so a restart of the master lost 40 days of data',
  stage: 'engine',
  caughtBy: 'SHARD-066',
  // each of these looks for an ingested segment after a restart
  alsoFails: ['SHARD-103', 'SHARD-210', 'SHARD-222', 'SHARD-277', 'SHARD-306'],
  // these randomized checks are time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-200', 'SHARD-297'],
  definition: oneFile(Broken),
};

export default mutant.definition;
