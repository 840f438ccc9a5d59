import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import type { Frame } from '../one-file/one-file-log.ts';

class Broken extends OneFileEngine {
  protected override replay(frame: Frame): void {
    super.replay(frame.step.does === 'recover' ? { ...frame, step: { ...frame.step, epoch: 0 } } : frame);
  }
}

export const mutant: Mutant = {
  name: 'fences in memory only',
  incident: 'BP-46: bookies that did not persist the fence accepted the old writer again after a restart',
  stage: 'engine',
  caughtBy: 'SHARD-043',
  alsoFails: [],
  // these randomized checks are time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-200', 'SHARD-297'],
  definition: oneFile(Broken),
};

export default mutant.definition;
