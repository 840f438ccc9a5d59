import { expect, test } from 'vitest';
import type { Guarantees } from './route.ts';
import { Tally } from './tally.ts';

const order = { isGuaranteed: true, laneOf: (value: string) => Number(value) % 2 };
const LOOSE: Guarantees = { promise: 'at least once', order: { ...order, isGuaranteed: false } };
const STRICT: Guarantees = { promise: 'exactly once', order };

/**
 * Returns the violations for these arrivals, given that the send of message 0 failed and messages 1 to 4 were
 * acknowledged.
 */
function violationsOf(promises: Guarantees, arrivals: string): string[] {
  const tally = new Tally(promises);
  tally.nextValues(1);
  tally.acknowledge(tally.nextValues(4), 0);
  tally.recordArrivals(arrivals.split(' '), 0, 0);
  return tally.violations;
}

test.each([
  ['lanes may overtake each other', STRICT, '2 4 1 3', []],
  ['an unacknowledged message may arrive late', STRICT, '1 2 3 4 0', []],
  ['a loss', LOOSE, '1 2 4', ['1 lost: 3']],
  ['a value that was not sent', LOOSE, '1 2 3 4 5', ['1 that nobody sent']],
  ['a repeat', STRICT, '1 2 3 4 1', ['1 repeated']],
  ['a swap in a lane', STRICT, '3 2 1 4', ['1 reordered: 1']],
  ['a repeat and a swap, where neither is ruled out', LOOSE, '3 2 1 4 1', []],
  [
    'a repeat in the topic',
    { ...LOOSE, stored: { isOnceGuaranteed: true, twice: () => 1 } },
    '1 2 3 4',
    ['1 stored twice'],
  ],
])('the tally checks arrivals against the guarantees: %s', (_, promises, arrivals, violations) => {
  expect(violationsOf(promises, arrivals)).toEqual(violations);
});
