import { brokenWriter, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

const kept: Buffer[] = [];

export const mutant: Mutant = {
  name: 'keeps appended data in memory after it is closed',
  incident: 'Sarama #1607: closing a broker did not clear what opening it had registered, so each cycle leaked memory',
  stage: 'engine',
  caughtBy: 'SHARD-135',
  alsoFails: [],
  definition: brokenWriter(MEMORY_ENGINE, (writer) => ({
    append: (batches, options) => {
      for (const { length } of batches) kept.push(Buffer.alloc(Math.min(3 * length, 100_000), 1));
      return writer.append(batches, options);
    },
  })),
};

export default mutant.definition;
