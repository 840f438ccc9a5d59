import { openSync } from 'node:fs';
import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'keeps its files open when it is closed',
  incident: 'CnosDB #1242: deleted files stayed open, so their disk space was not freed until the process restarted',
  stage: 'engine',
  caughtBy: 'SHARD-133',
  alsoFails: [],
  definition: broken(MEMORY_ENGINE, (engine) => ({
    close: async () => {
      for (let i = 0; i < 3; i++) openSync('/dev/null', 'r');
      await engine.close();
    },
  })),
};

export default mutant.definition;
