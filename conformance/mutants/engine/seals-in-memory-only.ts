import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import type { Frame } from '../one-file/one-file-log.ts';

class Broken extends OneFileEngine {
  protected override replay(frame: Frame): void {
    if (frame.step.does !== 'seal') super.replay(frame);
  }
}

export const mutant: Mutant = {
  name: 'seals in memory only',
  incident:
    'YugabyteDB #3490: a log continued in a new segment before the end of the old one was synced, leaving a gap between them after a crash',
  stage: 'engine',
  caughtBy: 'SHARD-022',
  // each of these reads a sealed segment after a restart
  alsoFails: ['SHARD-210', 'SHARD-215'],
  // these randomized checks are time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-200', 'SHARD-297'],
  definition: oneFile(Broken),
};

export default mutant.definition;
