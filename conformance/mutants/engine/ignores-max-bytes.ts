import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'ignores maxBytes',
  incident: 'Pulsar #6692: unbounded read-ahead of offloaded segments ran the process out of memory',
  stage: 'engine',
  caughtBy: 'SHARD-071',
  // SHARD-070 reads a single batch with a limit of one byte, and SHARD-250 reads one of many segments slowly
  alsoFails: ['SHARD-070', 'SHARD-250'],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({ read: (from) => writer.read(from, { maxBytes: 2 ** 30 }) })),
};

export default mutant.definition;
