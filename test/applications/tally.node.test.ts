import { expect, test } from 'vitest';
import type { Promises } from './route.ts';
import { Tally } from './tally.ts';

const order = { isPromised: true, laneOf: (value: string) => Number(value) % 2 };
const LOOSE: Promises = { promise: 'at least once', order: { ...order, isPromised: false } };
const STRICT: Promises = { promise: 'exactly once', order };

/** The send of 0 has failed, 1 to 4 are acknowledged. */
function violationsOf(promises: Promises, arrivals: string): string[] {
  const tally = new Tally(promises);
  tally.number(1);
  tally.acknowledge(tally.number(4), 0);
  tally.arrive(arrivals.split(' '), 0, 0);
  return tally.violations;
}

test.each([
  ['lanes may overtake each other', STRICT, '2 4 1 3', []],
  ['what was not acknowledged may come late', STRICT, '1 2 3 4 0', []],
  ['a loss', LOOSE, '1 2 4', ['1 lost: 3']],
  ['a value that was not sent', LOOSE, '1 2 3 4 5', ['1 that nobody sent']],
  ['a repeat', STRICT, '1 2 3 4 1', ['1 repeated']],
  ['a swap in a lane', STRICT, '3 2 1 4', ['1 reordered: 1']],
  ['both, where neither is promised', LOOSE, '3 2 1 4 1', []],
  [
    'a repeat in the topic',
    { ...LOOSE, stored: { isOncePromised: true, twice: () => 1 } },
    '1 2 3 4',
    ['1 stored twice'],
  ],
])('the tally checks arrivals against the guarantees: %s', (_, promises, arrivals, violations) => {
  expect(violationsOf(promises, arrivals)).toEqual(violations);
});
