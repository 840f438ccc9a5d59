import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'ignores the uid of an ingest',
  incident:
    "The reverse of SlateDB #766: a writer that cannot distinguish its own successful write from another writer's confuses the two",
  stage: 'engine',
  caughtBy: 'SHARD-063',
  // SHARD-271 checks the same with concurrent ingests
  alsoFails: ['SHARD-271'],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    ingest: (id, options, batches) => engine.ingest(id, { ...options, uid: 'same' }, batches),
  })),
};

export default mutant.definition;
