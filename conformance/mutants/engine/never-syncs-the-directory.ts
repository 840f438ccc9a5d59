import { systemRandom } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';

class Broken extends OneFileEngine {
  override async start(): Promise<void> {
    await this.log.start((frame) => this.replay(frame));
    if (this.incarnation !== '') return;
    this.incarnation = systemRandom.uuid();
    await this.log.write({ does: 'begin', incarnation: this.incarnation });
  }
}

export const mutant: Mutant = {
  name: 'never syncs the directory of a new file',
  incident:
    'etcd #6368, LevelDB #196: a file was synced but its directory was not, so the file could be missing after a power failure',
  stage: 'engine',
  caughtBy: 'SHARD-200',
  alsoFails: [],
  // SHARD-297 is randomized and time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-297'],
  definition: oneFile(Broken),
};

export default mutant.definition;
