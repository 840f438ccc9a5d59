import type { IngestResult } from '@robustmq/core';
import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';

class Broken extends OneFileEngine {
  override async ingest(...[id, options, batches]: Parameters<OneFileEngine['ingest']>): Promise<IngestResult> {
    const { base, end, epoch } = options;
    const pointer = { does: 'publish', id, base, end, epoch, uid: '', bytes: 0, crc: 0, entries: [] };
    const early = async function* (this: Broken): AsyncGenerator<Uint8Array> {
      let published = false;
      try {
        for await (const chunk of batches) {
          yield chunk;
          if (!published) await this.write(pointer);
          published = true;
        }
      } finally {
        if (published) await this.write({ does: 'delete', id });
      }
    };
    return await super.ingest(id, options, this.segments.has(id) ? batches : early.call(this));
  }
}

export const mutant: Mutant = {
  name: 'publishes the pointer before the data',
  incident:
    'Tansu updates watermark.json before it writes the batch, so a crash in between leaves a permanent gap below the high watermark',
  stage: 'engine',
  caughtBy: 'SHARD-061',
  // SHARD-210 interrupts an ingest between the pointer and the data
  alsoFails: ['SHARD-210'],
  // these randomized checks are time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-200', 'SHARD-297'],
  definition: oneFile(Broken),
};

export default mutant.definition;
