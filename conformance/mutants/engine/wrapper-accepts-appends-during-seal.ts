import { MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'accepts appends during a seal until in-flight appends have settled (a wrapper)',
  incident:
    'BookKeeper #4812: an entry was acknowledged past the end at which recovery had closed the ledger, and was silently lost',
  stage: 'engine',
  caughtBy: 'SHARD-090',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  wrapper: (engine) =>
    writerOverrides(engine, (writer) => ({
      seal: async () => {
        await writer.flush();
        return await writer.seal();
      },
    })),
};

export default mutant.definition;
