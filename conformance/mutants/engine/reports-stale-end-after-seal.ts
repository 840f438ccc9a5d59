import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'reports a stale end after a seal if its last index block holds one offset',
  incident:
    'BookKeeper #594: a reader that knew the ledger was closed still reported the previous last entry and length',
  stage: 'engine',
  caughtBy: 'SHARD-091',
  alsoFails: [],
  // with one seed in sixteen, a segment of random length hits this case
  mayFail: ['SHARD-077'],
  definition: brokenReader(MEMORY_ENGINE, (reader) => ({
    offsets: () => {
      const { base, end } = reader.offsets();
      const stale = end - base > 16 && (end - base) % 16 === 1 ? end - 1 : end;
      return { base, committed: stale, end: stale, sealed: true };
    },
  })),
};

export default mutant.definition;
