import type { SegmentOffsets } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';
import type { Segment } from '../one-file/one-file-segment.ts';
import { OneFileWriter } from '../one-file/one-file-writer.ts';

class BrokenWriter extends OneFileWriter {
  override offsets(): SegmentOffsets {
    const now = super.offsets();
    return { ...now, committed: now.end };
  }
}

class Broken extends OneFileEngine {
  protected override writerOf(segment: Segment): OneFileWriter {
    return new BrokenWriter(segment, this, this.log);
  }
}

export const mutant: Mutant = {
  name: 'reports in-flight appends as committed',
  incident:
    'KAFKA-14704: a former leader adopted the new high watermark before truncating its log, and exposed records that were never committed',
  stage: 'engine',
  caughtBy: 'SHARD-031',
  // SHARD-216 checks `committed` while the I/O is stalled
  alsoFails: ['SHARD-216'],
  definition: oneFile(Broken),
};

export default mutant.definition;
