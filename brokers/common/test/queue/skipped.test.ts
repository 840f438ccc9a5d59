import { expect, test } from 'vitest';
import { OffsetRanges } from '../../src/queue/offset-ranges.ts';
import { Window } from '../../src/queue/window.ts';

const terms = { consumer: 'c', max: 100, until: 1000, maxDeliveries: 3, room: 100 };
const stretch = (from, to) => ({
  from,
  to,
  messages: Array.from({ length: to - from }, (_, at) => ({ offset: from + at })),
});
const offsetsOf = ({ taken }) => taken.map(({ offset }) => offset);

test('ranges behave like a set of offsets', () => {
  const [ranges, model] = [new OffsetRanges(), new Set<number>()];
  for (let step = 0, seed = 1; step < 3000; step++) {
    seed = (seed * 48_271) % 2_147_483_647;
    const [from, length, isAdded] = [seed % 50, (seed >> 8) % 6, (seed >> 16) % 2 === 0];
    const offsets = Array.from({ length }, (_, at) => from + at);
    if (isAdded) {
      ranges.add(from, from + length);
      for (const offset of offsets) model.add(offset);
    } else expect(ranges.delete(from, from + length)).toBe(offsets.filter((one) => model.delete(one)).length);
    const starts = [...model].filter((one) => !model.has(one - 1)).sort((a, b) => a - b);
    const ends = [...model].filter((one) => !model.has(one + 1)).sort((a, b) => a - b);
    expect(ranges.within()).toEqual(starts.map((start, at) => [start, ends[at] + 1]));
  }
});

test('beyond their limit, ranges lose their smallest gaps and no offset', () => {
  const ranges = new OffsetRanges([
    [0, 1],
    [2, 3],
    [10, 11],
    [13, 14],
    [30, 31],
  ]);
  ranges.coarsen(3);
  expect(ranges.within()).toEqual([
    [0, 3],
    [10, 14],
    [30, 31],
  ]);
});

test('a window takes up exactly the unfinished offsets that are kept, a few at a time', () => {
  const window = new Window(0);
  window.take(stretch(0, 4), terms);
  for (const [offset, outcome] of ['release', 'accept', 'release', 'accept'].entries())
    window.settle('c', offset, outcome);
  window.take({ from: 0, to: 6, messages: [], isDeleted: true, keptFrom: 1 }, terms);
  expect([window.lost, window.floor, window.keptFloor, window.wanted(true, 6)]).toEqual([4, 6, 2, 6]);
  expect(offsetsOf(window.take(stretch(6, 8), terms))).toEqual([6, 7]);
  expect(offsetsOf(window.take(stretch(window.wanted(true, 1), 9), { ...terms, max: 2 }))).toEqual([2, 4]);
  expect(offsetsOf(window.take(stretch(window.wanted(true, 1), 9), terms))).toEqual([5, 8]);
  expect([window.lost, window.skipped.isEmpty]).toEqual([1, true]);
});

test("a dispatcher's repeated or late report skips nothing that is finished", () => {
  const window = new Window(0);
  const skipping = { from: 0, next: 10, changes: [], skipped: [[4, 10]] };
  const takingUp = { from: 10, next: 10, changes: [[5, 1]], takenUp: [[0, 7]] };
  for (const report of [skipping, skipping, takingUp, takingUp]) window.advance(report);
  expect([window.entries().map(({ offset }) => offset), window.skipped.within()]).toEqual([[5], [[7, 10]]]);
  for (const report of [{ from: 10, next: 10, changes: [[5]] }, takingUp, skipping]) window.advance(report);
  expect([window.size, window.skipped.within()]).toEqual([0, [[7, 10]]]);
});
