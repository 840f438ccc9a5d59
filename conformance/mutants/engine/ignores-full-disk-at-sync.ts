import { isDiskFull } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import { OneFileLog } from '../one-file/one-file-log.ts';

class Broken extends OneFileLog {
  protected override sync(): Promise<void> {
    return super.sync().catch((error: unknown) => {
      if (!isDiskFull(error)) throw error;
    });
  }
}

export const mutant: Mutant = {
  name: 'treats a sync that failed with ENOSPC as successful',
  incident:
    'cockroach #64385: ENOSPC may surface only at the sync, so code that checks for it only on writes trusts data that was dropped',
  stage: 'engine',
  caughtBy: 'SHARD-210',
  alsoFails: [],
  definition: oneFile(OneFileEngine, Broken),
};

export default mutant.definition;
