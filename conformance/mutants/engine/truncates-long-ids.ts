import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

const cut = (id: string): string => id.slice(0, 63);

export const mutant: Mutant = {
  name: 'truncates ids to 63 characters',
  incident:
    'agenticos #368: PostgreSQL silently truncates names to 63 bytes, so two collections with the same prefix shared one table, and dropping one dropped both',
  stage: 'engine',
  caughtBy: 'SHARD-300',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    create: (id, options) => engine.create(cut(id), options),
    recover: (id, options) => engine.recover(cut(id), options),
    ingest: (id, options, batches) => engine.ingest(cut(id), options, batches),
    openReader: (id) => engine.openReader(cut(id)),
    delete: (id) => engine.delete(cut(id)),
  })),
};

export default mutant.definition;
