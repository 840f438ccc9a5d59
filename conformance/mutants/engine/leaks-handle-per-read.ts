import { openSync } from 'node:fs';
import { brokenReader, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'leaks a handle with each read',
  incident:
    'CorfuDB #548: each record read opened the file without closing it, leaking about 300,000 descriptors for one log',
  stage: 'engine',
  caughtBy: 'SHARD-132',
  alsoFails: [],
  definition: brokenReader(MEMORY_ENGINE, (reader) => ({
    read: (from, options) => {
      openSync('/dev/null', 'r');
      return reader.read(from, options);
    },
  })),
};

export default mutant.definition;
