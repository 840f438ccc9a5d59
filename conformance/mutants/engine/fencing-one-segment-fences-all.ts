import type { Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';
import { OneFileEngine } from '../one-file/one-file-engine.ts';

class Broken extends OneFileEngine {
  protected override fence(id: string, why: string): void {
    for (const each of this.segments.keys()) super.fence(each, `${why} (${id})`);
  }
}

export const mutant: Mutant = {
  name: 'fences all segments in a file when one is fenced',
  incident:
    'Kafka before KIP-112: one failed disk took down all partitions of its broker. Fencing a whole journal does the same to a thousand shards',
  stage: 'engine',
  caughtBy: 'SHARD-111',
  // each of these keeps writing to one segment while another is recovered or deleted
  alsoFails: ['SHARD-055', 'SHARD-210', 'SHARD-250', 'SHARD-287'],
  definition: oneFile(Broken),
};

export default mutant.definition;
