import { expect, test, vi } from 'vitest';
import { cases } from '../../../../test/support/seeds.ts';
import { IoErrorWorld } from './world.ts';

vi.mock('../../src/wal/wal-worker.ts', () => import('../inline-wal-worker.ts'));

/** Seeds that have found a stall or a loss. */
const FIXED_SEEDS = [19, 30, 37, 49, 61, 173];

test.each([...Array.from({ length: cases(12) }, (_, at) => at + 1), ...FIXED_SEEDS])(
  'appends resume after disk errors, and a restart and a power cut lose nothing: seed %i',
  async (seed) => {
    expect(await new IoErrorWorld(seed).run(), `npm run sim -- --only io-errors --seed ${seed}`).toEqual([]);
  },
);
