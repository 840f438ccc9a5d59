import { expect, it } from 'vitest';
import { seed } from '../../../../test/support/seeds.ts';
import { mutate } from './mutate.ts';

it(`damaged requests crash nothing, each is answered or ends its connection, and a correct client goes on (seed ${seed})`, async () => {
  const { frames, survived, faults } = await mutate({ frames: 3000, seed });
  expect(faults).toEqual([]);
  expect(frames).toBe(3000);
  // most of what is damaged cannot be read: those that can matter here
  expect(survived).toBeGreaterThan(1000);
}, 60_000);
