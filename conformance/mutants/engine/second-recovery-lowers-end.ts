import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'returns a lower end offset from the second recovery',
  incident:
    'InfluxDB #522: commits to a log during its replay shifted its file list, so the replay was off by one file, then by two',
  stage: 'engine',
  caughtBy: 'SHARD-050',
  // each of these recovers twice
  alsoFails: ['SHARD-040', 'SHARD-042', 'SHARD-044', 'SHARD-290'],
  mayFail: ['SHARD-041'],
  definition: broken(MEMORY_ENGINE, (engine) => {
    const recovered = new Map<string, number>();
    return {
      recover: async (id, options) => {
        const { end } = await engine.recover(id, options);
        recovered.set(id, (recovered.get(id) ?? -1) + 1);
        return { end: Math.max(0, end - Math.min(1, recovered.get(id) ?? 0)) };
      },
    };
  }),
};

export default mutant.definition;
