import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import type { Frame } from '../one-file/one-file-log.ts';

class Broken extends OneFileEngine {
  protected override replay(frame: Frame): void {
    super.replay(frame);
    const segment = this.segments.get(String(frame.step.id));
    if (frame.step.does !== 'recover' || segment === undefined || segment.epoch < 3) return;
    segment.end = segment.entries.pop()?.[0] ?? segment.end;
  }
}

export const mutant: Mutant = {
  name: 'loses the last append of a recovered segment at the second restart',
  incident:
    'Typhon #715, 2026: recovery released the replayed log before its result was durable, so a second crash lost everything',
  stage: 'engine',
  caughtBy: 'SHARD-051',
  // each of these restarts twice; the I/O fault checks restart only once
  alsoFails: ['SHARD-020', 'SHARD-021', 'SHARD-043'],
  // these randomized checks are time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-200', 'SHARD-297'],
  definition: oneFile(Broken),
};

export default mutant.definition;
