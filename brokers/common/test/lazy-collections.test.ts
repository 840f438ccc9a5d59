import { expect, test } from 'vitest';
import { EMPTY_MAP, EMPTY_SET, withEntry, withMember } from '../src/lazy-collections.ts';

test('the first entry allocates a map, and the shared one stays empty', () => {
  const map = withEntry<string, number>(EMPTY_MAP, 'a', 1);
  expect(withEntry(map, 'b', 2)).toBe(map);
  expect(Object.fromEntries(map)).toEqual({ a: 1, b: 2 });
  expect(EMPTY_MAP.size).toBe(0);
});

test('the first member allocates a set, and the shared one stays empty', () => {
  const set = withMember<number>(EMPTY_SET, 1);
  expect(withMember(set, 2)).toBe(set);
  expect([...set]).toEqual([1, 2]);
  expect(EMPTY_SET.size).toBe(0);
});
