import { broken, MEMORY_ENGINE, type Mutant } from '../mutant.ts';

export const mutant: Mutant = {
  name: 'claims fsync and keeps everything in memory',
  incident:
    "kafka-docker #517: each new container created a log directory with a new name, so the previous container's data was lost",
  stage: 'engine',
  caughtBy: 'SHARD-020',
  // these are all the checks that read after a restart, including the one with ten thousand segments
  alsoFails: [
    'SHARD-011',
    'SHARD-021',
    'SHARD-022',
    'SHARD-023',
    'SHARD-026',
    'SHARD-043',
    'SHARD-051',
    'SHARD-054',
    'SHARD-055',
    'SHARD-066',
    'SHARD-103',
    'SHARD-112',
    'SHARD-127',
    'SHARD-251',
    'SHARD-305',
    'SHARD-306',
    'SHARD-307',
  ],
  // these randomized checks are time-limited, so a slow machine may miss the bug
  mayFail: ['SHARD-200', 'SHARD-297'],
  // without a fixed incarnation, the engine would not even reopen
  definition: broken(MEMORY_ENGINE, () => ({ incarnation: 'the-same' }), { durability: 'fsync' }),
};

export default mutant.definition;
