import { expect, test } from 'vitest';
import { CatchUpCursor } from '../../src/fanout/catch-up-cursor.ts';
import { ScanHints } from '../../src/fanout/scan-hints.ts';

const inbox = { subscriptions: new Map([['a', {}]]) };

/** The log has 100,000 records, and each answer of the index covers 10,000. */
async function hintsWith(offsetsFrom) {
  const lookUp = async (from) => ({ from, to: from + 10_000, offsets: offsetsFrom(from) });
  const hints = new ScanHints({ position: 100_000 }, lookUp);
  await hints.fetch(inbox, new CatchUpCursor({ cursor: 0 }));
  return hints;
}

test('partial answers are joined, so that a subscriber with many filters does not count as a long scan', async () => {
  const hints = await hintsWith((from) => [from + 7]);
  expect(hints.knownTo(inbox, 0)).toBe(100_000);
  expect([0, 8, 80_008, 90_008].map((from) => hints.next(inbox, from).at)).toEqual([7, 10_007, 90_007, 100_000]);
});

test('a hint ends where the index has no answer', async () => {
  const hints = await hintsWith((from) => (from === 30_000 ? undefined : []));
  expect(hints.next(inbox, 0)).toEqual({ at: 30_000, isAlone: false });
});

test('a hint ends after about a thousand messages', async () => {
  const hints = await hintsWith((from) => Array.from({ length: 256 }, (_, at) => from + at));
  expect(hints.knownTo(inbox, 0)).toBe(40_000);
});
