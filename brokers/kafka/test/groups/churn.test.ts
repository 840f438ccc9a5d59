import { expect, it } from 'vitest';
import { seed } from '../../../../test/support/seeds.ts';
import { churn } from './churn.ts';

it(`1,000 members in 200 groups come and go: each rebalance ends, no partition has two readers, no offset goes back (seed ${seed})`, () => {
  const report = churn({ seed, members: 1000, groups: 200, forMs: 60_000 });
  expect(report.problems.slice(0, 10)).toEqual([]);
  expect(report.longestEndMs).toBeLessThanOrEqual(5000);
  expect(report.rebalances).toBeGreaterThan(500);
  expect(report.commits).toBeGreaterThan(5000);
}, 120_000);
