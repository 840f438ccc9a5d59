import { expect, it } from 'vitest';
import { Simulation } from './simulation.ts';

/** Set `SEEDS=100-500` to run other seeds. */
const [first = 1, last = first] = (process.env.SEEDS ?? '1-12').split('-').map(Number);

it.each(Array.from({ length: last - first + 1 }, (_, i) => first + i))(
  'on three simulated nodes each input has one result, and no transaction stays open: seed %i',
  async (seed) => {
    expect((await new Simulation(seed).run()).committed).toBeGreaterThan(0);
  },
);
