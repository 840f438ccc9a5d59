import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';

class Broken extends OneFileEngine {
  override async recover(...[id, options]: Parameters<OneFileEngine['recover']>): Promise<{ readonly end: number }> {
    const { end } = this.find(id);
    await super.recover(id, options);
    return { end };
  }
}

export const mutant: Mutant = {
  name: 'determines the recovered end before in-flight appends have finished',
  incident:
    "BookKeeper #2614: an end offset determined while the writer's appends are still accepted omits those that are acknowledged next",
  stage: 'engine',
  caughtBy: 'SHARD-041',
  // SHARD-041 races recoveries against in-flight appends
  alsoFails: [],
  definition: oneFile(Broken),
};

export default mutant.definition;
