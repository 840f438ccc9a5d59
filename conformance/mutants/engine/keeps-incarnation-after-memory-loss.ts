import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'keeps its incarnation when its in-memory data is lost',
  incident:
    'BookKeeper #2612, BP-46: a bookie that had lost its disk rejoined under its old identity, and its responses were trusted',
  stage: 'engine',
  caughtBy: 'SHARD-025',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, () => ({ incarnation: 'always-the-same' })),
};

export default mutant.definition;
