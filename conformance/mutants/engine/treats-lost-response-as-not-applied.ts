import { StorageError } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';

class Broken extends OneFileEngine {
  override write(...given: Parameters<OneFileEngine['write']>): Promise<number> {
    return super.write(...given).catch((cause: unknown) => {
      throw new StorageError('IO_ERROR', 'Not written', { outcome: 'none', cause });
    });
  }
}

export const mutant: Mutant = {
  name: 'reports a write whose response was lost as not applied',
  incident:
    'CockroachDB #10703: a failed proposal that may have been applied was reported as not applied, so the retry duplicated the insert',
  stage: 'engine',
  caughtBy: 'SHARD-210',
  alsoFails: ['SHARD-275'],
  definition: oneFile(Broken),
};

export default mutant.definition;
