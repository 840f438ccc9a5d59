import { expect, it } from 'vitest';
import { seed } from '../../../../test/support/seeds.ts';
import { churn } from './churn.ts';
import { consumerChurn } from './consumer-churn.ts';

/**
 * With this seed the simulated consumer once retried a commit after it had joined the same generation again, and so
 * moved its own offsets back.
 */
const COMMIT_RETRIED_AFTER_JOIN = 621_321_435;

it.each([...new Set([seed, COMMIT_RETRIED_AFTER_JOIN])])(
  '1,000 members churn in 200 groups: each rebalance ends, no partition has two readers, no offset regresses (seed %i)',
  (one) => {
    const report = churn({ seed: one, members: 1000, groups: 200, forMs: 60_000 });
    expect(report.problems.slice(0, 10)).toEqual([]);
    expect(report.longestEndMs).toBeLessThanOrEqual(5000);
    expect(report.rebalances).toBeGreaterThan(500);
    expect(report.commits).toBeGreaterThan(5000);
  },
  120_000,
);

it.each([seed, seed + 1, seed + 2])(
  'members of both protocols churn and lose replies: no partition has two readers, and all groups converge (seed %i)',
  (one) => {
    const report = consumerChurn({ seed: one, members: 200, groups: 40, forMs: 240_000 });
    expect(report.problems.slice(0, 10)).toEqual([]);
    expect(report.owners).toBeGreaterThan(3);
    expect(report.handovers).toBeGreaterThan(2000);
    expect(report.downgrades).toBeGreaterThan(5);
  },
  120_000,
);
