import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import { OneFileLog } from '../one-file/one-file-log.ts';

class Broken extends OneFileLog {
  protected override async sync(): Promise<void> {
    void super.sync().catch(() => {});
  }
}

export const mutant: Mutant = {
  name: 'acknowledges before the sync',
  incident:
    'nats-server #7564 (Jepsen, 2025): JetStream acknowledged writes that it synced up to two minutes later. kill -9 does not expose this, but a power failure does',
  stage: 'engine',
  caughtBy: 'SHARD-216',
  // SHARD-210 makes a sync fail, and this engine does not await the sync
  alsoFails: ['SHARD-210'],
  // these randomized checks are time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-200', 'SHARD-297'],
  definition: oneFile(OneFileEngine, Broken),
};

export default mutant.definition;
