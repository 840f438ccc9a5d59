import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';

class Broken extends OneFileEngine {
  protected override async syncFile(isNew: boolean): Promise<void> {
    if (isNew) await super.syncFile(isNew);
  }
}

export const mutant: Mutant = {
  name: 'assumes that the files left by a killed process are durable',
  incident:
    'RobustMQ, 2026: local-file listed its log files in a checkpoint although a killed process might not have synced their directory entries, and could not start after a power failure. The template engine did the same with its only file',
  stage: 'engine',
  caughtBy: 'SHARD-297',
  alsoFails: [],
  definition: oneFile(Broken),
};

export default mutant.definition;
