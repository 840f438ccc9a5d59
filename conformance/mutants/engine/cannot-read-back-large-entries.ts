import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import { type FoundFrame, OneFileLog } from '../one-file/one-file-log.ts';

const LARGEST_READ = 1.5 * 1024 * 1024;

class Broken extends OneFileLog {
  protected override frameAt(bytes: Buffer, at: number): FoundFrame | undefined {
    const found = super.frameAt(bytes, at);
    return found !== undefined && found.payload.length > LARGEST_READ ? undefined : found;
  }

  /** Still distinguishes damage from a torn tail, but does not treat an intact oversized frame as damage. */
  protected override wasDamagedPartSynced(bytes: Buffer): boolean {
    return super.frameAt(bytes, this.end) === undefined && super.wasDamagedPartSynced(bytes);
  }
}

export const mutant: Mutant = {
  name: 'writes entries that are too large for it to read back',
  incident:
    "etcd #14025: an entry of more than 10 MB was written to the log but exceeded the reader's limit, so the node could not restart",
  stage: 'engine',
  caughtBy: 'SHARD-127',
  alsoFails: [],
  definition: oneFile(OneFileEngine, Broken),
};

export default mutant.definition;
