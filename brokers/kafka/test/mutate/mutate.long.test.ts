import { expect, it } from 'vitest';
import { seed } from '../../../../test/support/seeds.ts';
import { mutate } from './mutate.ts';

it(`mutated requests crash nothing, each is answered or closes its connection, and a valid client still works (seed ${seed})`, async () => {
  const { frames, survived, faults } = await mutate({ frames: 3000, seed });
  expect(faults).toEqual([]);
  expect(frames).toBe(3000);
  // most mutated frames cannot be parsed; the ones that can are what this test needs
  expect(survived).toBeGreaterThan(1000);
}, 60_000);
