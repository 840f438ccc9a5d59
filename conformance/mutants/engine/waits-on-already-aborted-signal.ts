import { once } from 'node:events';
import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'waits during maintenance for an abort signal that has already fired',
  incident:
    'undici #475: an already aborted signal was not checked, and its event never fires again. BookKeeper #2941: a bookie took half an hour to stop because its compaction was not notified',
  stage: 'engine',
  caughtBy: 'SHARD-295',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, () => ({
    maintain: async ({ signal }) => {
      const work = Promise.resolve();
      await (signal.aborted ? once(signal, 'abort') : work);
    },
  })),
};

export default mutant.definition;
