import { MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'leaves appends unsettled when it is closed (a wrapper)',
  incident:
    'Pulsar #23761: a producer was closed while its broker was unreachable, and its pending sends never completed or failed',
  stage: 'engine',
  caughtBy: 'SHARD-130',
  alsoFails: ['SHARD-272'],
  definition: MEMORY_ENGINE,
  wrapper: (engine) => {
    let closed = false;
    return {
      ...writerOverrides(engine, (writer) => ({
        append: async (batches, options) => {
          const appended = await writer.append(batches, options);
          return closed ? await new Promise(() => {}) : appended;
        },
      })),
      close: async () => {
        closed = true;
        await engine.close();
      },
    };
  },
};

export default mutant.definition;
