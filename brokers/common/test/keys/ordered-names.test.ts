import { systemClock } from '@robustmq/core';
import { Pace } from '@robustmq/core/internal/runtime';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { OrderedNames } from '../../src/log/ordered-names.ts';
import { filterMatches } from '../../src/topics/mqtt-names.ts';

const level = fc.constantFrom('a', 'b', 'ab', 'a-b', '', '$x');
const name = fc.array(level, { minLength: 1, maxLength: 3 }).map((levels) => levels.join('/'));
const entry = fc.tuple(name, fc.constantFrom('', '\0\u0001', '\0\u0002')).map((parts) => parts.join(''));
const filter = fc
  .tuple(fc.array(fc.oneof(level, fc.constant('+')), { maxLength: 3 }), fc.boolean())
  .map(([levels, isOpen]) => [...levels, ...(isOpen || levels.length === 0 ? ['#'] : [])].join('/'));

async function matchingSlices(names, filter, most = 3) {
  const slices = [];
  for await (const { entries, values } of names.match(filter, most, new Pace(systemClock)))
    slices.push(entries.map((entry, at) => [entry, values[at]]));
  return slices;
}

describe('Ordered names', () => {
  it('match a filter like a full scan, in order, with all entries of a name together', async () => {
    const changes = fc.array(fc.tuple(entry, fc.boolean()), { maxLength: 60 });
    await fc.assert(
      fc.property(changes, filter, async (steps, filter) => {
        const names = new OrderedNames();
        const model = new Map();
        for (const [value, [entry, isThere]] of steps.entries()) {
          if (isThere) expect(names.set(entry, value)).toBe(model.get(entry));
          else expect(names.delete(entry)).toBe(model.has(entry));
          if (isThere) model.set(entry, value);
          else model.delete(entry);
        }
        expect(names.size).toBe(model.size);
        const expected = [...model].filter(([entry]) => filterMatches(filter, entry.split('\0')[0]));
        expected.sort(([a], [b]) => (a < b ? -1 : 1));
        const slices = await matchingSlices(names, filter);
        expect(slices.flat()).toEqual(expected);
        const namesOf = slices.map((slice) => new Set(slice.map(([entry]) => entry.split('\0')[0])));
        expect(new Set(namesOf.flatMap((set) => [...set])).size).toBe(namesOf.reduce((sum, { size }) => sum + size, 0));
      }),
    );
  });

  it('stay sorted across many blocks through insertions and deletions', async () => {
    const names = new OrderedNames();
    const numbers = Array.from({ length: 20_000 }, (_, i) => (i * 7919) % 20_000);
    for (const i of numbers) names.set(`n/${i}`, i);
    for (const i of numbers) if (i % 3 > 0) names.delete(`n/${i}`);
    const left = numbers.filter((i) => i % 3 === 0).map((i) => `n/${i}`);
    const all = (await matchingSlices(names, 'n/+', 1000)).flat();
    expect(all.map(([entry]) => entry)).toEqual(left.sort());
    expect(all.every(([entry, value]) => entry === `n/${value}` && names.get(entry) === value)).toBe(true);
    for (const entry of left) names.delete(entry);
    expect([names.size, await matchingSlices(names, '#')]).toEqual([0, []]);
  });
});
