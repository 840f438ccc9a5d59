import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import type { Segment } from '../one-file/one-file-segment.ts';
import { OneFileWriter } from '../one-file/one-file-writer.ts';

class BrokenWriter extends OneFileWriter {
  override ready(bytes: number): Promise<void> | undefined {
    const wait = super.ready(bytes);
    return this.failure === undefined ? wait?.catch(() => new Promise<never>(() => {})) : wait;
  }
}

class Broken extends OneFileEngine {
  protected override writerOf(segment: Segment): OneFileWriter {
    return new BrokenWriter(segment, this, this.log);
  }
}

export const mutant: Mutant = {
  name: 'never settles callers waiting for credit when the writer ends',
  incident:
    'Pulsar #26678: operations that were pending when their ledger was terminated neither completed nor failed, and the topic hung permanently',
  stage: 'engine',
  caughtBy: 'SHARD-272',
  alsoFails: [],
  definition: oneFile(Broken),
};

export default mutant.definition;
