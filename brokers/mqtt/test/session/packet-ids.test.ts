import { expect, test } from 'vitest';
import { PacketIds } from '../../src/session/packet-ids.ts';

/** The ids of `count` messages that are acknowledged in order. */
function idsOf(epoch, window, count) {
  const ids = new PacketIds(epoch);
  const used = new Map();
  const all = [];
  for (let at = 0; at < count; at++) {
    used.delete(all[at - window]);
    all.push(ids.next(used));
    used.set(all[at], true);
  }
  return new Set(all);
}

test('a session keeps its packet ids through failovers, and shares none with its restored self', () => {
  const before = idsOf(3, 512, 5000);
  expect(idsOf(40, 512, 5000)).toEqual(before);
  for (const skip of [10_000, 20_000, 2 ** 20]) expect(idsOf(3 + skip, 512, 5000).isDisjointFrom(before)).toBe(true);
});

test('the largest window uses every valid id, from any range', () => {
  const ids = [...idsOf(620_000, 65_535, 65_535)].sort((a, b) => a - b);
  expect([ids.length, ids[0], ids.at(-1)]).toEqual([65_535, 1, 65_535]);
});
