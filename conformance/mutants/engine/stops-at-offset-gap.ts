import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'returns nothing for an offset in a gap',
  incident:
    'KafkaJS #562, ruby-kafka #555: consumers got permanently stuck at an offset whose record had been compacted away',
  stage: 'engine',
  caughtBy: 'SHARD-064',
  alsoFails: ['SHARD-306'],
  definition: brokenReader(MEMORY_ENGINE, (reader) => ({
    read: async (from, options) => {
      const read = await reader.read(from, options);
      const base = read.bytes.length === 0 ? from : Number(Buffer.from(read.bytes).readBigInt64BE(0));
      return base > from ? { bytes: new Uint8Array(0), next: reader.offsets().end } : read;
    },
  })),
};

export default mutant.definition;
