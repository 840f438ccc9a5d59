import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import { OneFileLog } from '../one-file/one-file-log.ts';

const LARGE_GROUP_FRAMES = 16;

class Broken extends OneFileLog {
  #frames = 0;

  protected override put(bytes: Buffer, at: number): Promise<void> {
    this.#frames = bytes.toString('latin1').split('1FIL').length - 1;
    return super.put(bytes, at);
  }

  protected override async sync(): Promise<void> {
    if (this.#frames < LARGE_GROUP_FRAMES) await super.sync();
  }
}

export const mutant: Mutant = {
  name: 'syncs only small commit groups',
  incident:
    'turso #9237: a group commit synced only if its leader had requested it, so other members were told of a sync that never happened',
  stage: 'engine',
  caughtBy: 'SHARD-216',
  alsoFails: [],
  definition: oneFile(OneFileEngine, Broken),
};

export default mutant.definition;
