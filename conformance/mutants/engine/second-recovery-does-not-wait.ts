import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';

class Broken extends OneFileEngine {
  readonly #recovering = new Set<string>();

  override async recover(...[id, options]: Parameters<OneFileEngine['recover']>): Promise<{ readonly end: number }> {
    if (this.#recovering.has(id)) return { end: this.find(id).end };
    this.#recovering.add(id);
    return await super.recover(id, options).finally(() => this.#recovering.delete(id));
  }
}

export const mutant: Mutant = {
  name: 'does not make a second recovery wait for the first',
  incident:
    "RobustMQ, 2026: a variant of the template engine reported end offset 0 for a segment with 20 acknowledged appends; the suite's second call came too late to see it",
  stage: 'engine',
  caughtBy: 'SHARD-041',
  alsoFails: [],
  definition: oneFile(Broken),
};

export default mutant.definition;
