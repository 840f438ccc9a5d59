import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import { OneFileLog } from '../one-file/one-file-log.ts';

class Broken extends OneFileLog {
  protected override put(bytes: Buffer, at: number): Promise<void> {
    return super.put(bytes, at).catch((error: unknown) => {
      this.end = at + (bytes.length >> 1);
      throw error;
    });
  }
}

export const mutant: Mutant = {
  name: 'continues writing after a partial write',
  incident:
    'DuckDB #14785: data written after the torn end of a log was treated as garbage and discarded at the next start',
  stage: 'engine',
  caughtBy: 'SHARD-210',
  // in SHARD-275, a failed write may be partly done
  alsoFails: ['SHARD-275'],
  definition: oneFile(OneFileEngine, Broken),
};

export default mutant.definition;
