import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';

class Broken extends OneFileEngine {
  override async list(options: Parameters<OneFileEngine['list']>[0]): Promise<string[]> {
    return (await super.list(options)).slice(0, 100);
  }
}

export const mutant: Mutant = {
  name: 'lists at most 100 ids regardless of the requested limit',
  incident:
    'RustFS #7362: a version listing stopped after 100 entries regardless of the requested limit, and did not report that there were more',
  stage: 'engine',
  caughtBy: 'SHARD-112',
  alsoFails: [],
  definition: oneFile(Broken),
};

export default mutant.definition;
