import { isStorageError } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';

class Broken extends OneFileEngine {
  override async ingest(...asked: Parameters<OneFileEngine['ingest']>): ReturnType<OneFileEngine['ingest']> {
    try {
      return await super.ingest(...asked);
    } catch (error) {
      if (!isStorageError(error)) for (const id of this.segments.keys()) this.fence(id, 'A copy has failed');
      throw error;
    }
  }
}

export const mutant: Mutant = {
  name: 'fails all writers when one ingest is interrupted',
  incident:
    'KAFKA-15391: a flush failed on a topic that was being deleted, and this one error took the log directory offline with all its other topics',
  stage: 'engine',
  caughtBy: 'SHARD-250',
  alsoFails: [],
  definition: oneFile(Broken),
};

export default mutant.definition;
