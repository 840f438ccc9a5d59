import { readHeader } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import type { Frame } from '../one-file/one-file-log.ts';

class Broken extends OneFileEngine {
  protected override replay(frame: Frame): void {
    super.replay(frame);
    const last = this.segments.get(String(frame.step.id))?.entries.at(-1);
    if (frame.step.does !== 'append' || last === undefined) return;
    const [base, next, position, bytes] = last;
    const at = frame.payload.length - bytes;
    this.segments
      .get(String(frame.step.id))
      ?.entries.splice(-1, 1, [base, next, position, bytes, readHeader(frame.payload, at).baseTimestamp]);
  }
}

export const mutant: Mutant = {
  name: 'indexes only the first timestamp of each batch after a restart',
  incident:
    'RobustMQ, 2026: a variant of the template engine rebuilt its time index at startup from a different field than it used when writing',
  stage: 'engine',
  caughtBy: 'SHARD-082',
  alsoFails: [],
  definition: oneFile(Broken),
};

export default mutant.definition;
