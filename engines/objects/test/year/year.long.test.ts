import { expect, test } from 'vitest';
import { seed } from '../../../../test/support/seeds.ts';
import { simulate } from './simulation.ts';
import { MINUTE } from './skipping-clock.ts';

// `npm test -- year` runs all 52 weeks
test('three tiers hold up for a month of deletions, outages and failovers', { timeout: 15 * MINUTE }, async () => {
  const { violations, acknowledged, outages, failovers } = await simulate(seed, 4);
  expect(violations).toEqual([]);
  expect(acknowledged).toBeGreaterThan(0.95);
  expect(outages + failovers).toBeGreaterThan(0);
});
