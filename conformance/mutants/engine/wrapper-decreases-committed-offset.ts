import { MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'lets the committed offset decrease while appends are in flight (a wrapper)',
  incident:
    "Kafka's high watermark moved backwards on a leader change (KIP-101), and followers truncated acknowledged records",
  stage: 'engine',
  caughtBy: 'SHARD-032',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  wrapper: (engine) =>
    writerOverrides(engine, (writer) => {
      let inFlight = 0;
      let offsetsCalls = 0;
      return {
        append: async (batches, options) => {
          inFlight++;
          return await writer.append(batches, options).finally(() => inFlight--);
        },
        offsets: () => {
          const now = writer.offsets();
          const back = inFlight > 0 && ++offsetsCalls % 2 === 0 ? 1 : 0;
          return { ...now, committed: Math.max(now.base, now.committed - back) };
        },
      };
    }),
};

export default mutant.definition;
