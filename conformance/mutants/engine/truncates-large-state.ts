import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'truncates a large state to 64 KiB',
  incident: "NIFI-3055, IGNITE-12836: Java's writeUTF uses a 16-bit length prefix, which works only up to 64 KiB",
  stage: 'engine',
  caughtBy: 'SHARD-125',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    create: (id, options) => engine.create(id, { ...options, state: options.state.subarray(0, 65_535) }),
  })),
};

export default mutant.definition;
