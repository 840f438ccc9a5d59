import { brokenReader, type Mutant } from '../mutant.ts';
import { oneFile } from '../one-file/one-file.ts';

export const mutant: Mutant = {
  name: 'runs on an engine that loses the state',
  incident:
    'Tansu stored producer state separately from the data, so after a crash between the two writes a retry was dropped or stored twice',
  stage: 'shard',
  caughtBy: 'SHARD-170',
  alsoFails: [],
  definition: brokenReader(oneFile(), () => ({ state: async () => new Uint8Array(0) })),
};

export default mutant.definition;
