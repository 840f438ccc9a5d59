import { MEMORY_ENGINE, type Mutant, writerOverrides } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'gives credit to a writer that has failed (a wrapper)',
  incident: 'Pulsar #11737: producers reconnected endlessly to a topic that stayed fenced and kept refusing them',
  stage: 'engine',
  caughtBy: 'SHARD-290',
  alsoFails: [],
  definition: MEMORY_ENGINE,
  wrapper: (engine) =>
    writerOverrides(engine, (writer) => ({ ready: (bytes) => writer.ready(bytes)?.catch(() => {}) })),
};

export default mutant.definition;
