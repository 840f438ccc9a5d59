import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'skips to the next batch when reading from the middle of a batch',
  incident:
    'Tansu looked for a batch that starts at the requested offset, so a consumer in the middle of a batch waited for ever',
  stage: 'engine',
  caughtBy: 'SHARD-070',
  // SHARD-077 reads from every offset of multi-record batches
  alsoFails: ['SHARD-077'],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    read: async (from, options) => {
      const read = await writer.read(from, options);
      const base = read.bytes.length === 0 ? from : Number(Buffer.from(read.bytes).readBigInt64BE(0));
      return base < from && read.next < writer.offsets().committed ? await writer.read(read.next, options) : read;
    },
  })),
};

export default mutant.definition;
