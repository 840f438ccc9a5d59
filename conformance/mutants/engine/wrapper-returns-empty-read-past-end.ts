import { MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'returns an empty read instead of an error for an offset past the end (a wrapper)',
  incident:
    'nats-server #5412: after a power failure, a consumer was ahead of its stream and received nothing until the stream caught up',
  stage: 'engine',
  caughtBy: 'SHARD-073',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  wrapper: (engine) =>
    writerOverrides(engine, (writer) => ({
      read: async (from, options) =>
        Number.isInteger(from) && from > writer.offsets().committed
          ? { bytes: new Uint8Array(0), next: from }
          : await writer.read(from, options),
    })),
};

export default mutant.definition;
