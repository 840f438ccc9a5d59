import { expect, test } from 'vitest';
import { parseSql } from '../../src/model/sql.ts';

const PROPERTIES = new Map(Object.entries({ a: '5', s: "it's", yes: 'true', id: '9007199254740993', 'x.y': '1.5' }));
const matches = (text) => parseSql(text)((name) => PROPERTIES.get(name));

test('conditions are true, false or unknown, and only true ones match', () => {
  const matching = [
    ...[
      'a = 5',
      "a = '5'",
      'a = 5.0',
      'a <> -6',
      'a > 4 and a <= 5L',
      'x.y BETWEEN 1 AND 2e0',
      'a NOT BETWEEN 6 AND 9',
    ],
    ...[
      "s = 'it''s'",
      "s IN ('x', 'it''s')",
      "s not in ('x')",
      "s CONTAINS 't'",
      "s STARTSWITH 'i'",
      "s NOT ENDSWITH 'i'",
    ],
    ...['no IS NULL', 'a IS NOT NULL', 'yes = TRUE', 'TRUE', 'id > 9007199254740992', 'a > x.y'],
    ...['no = 1 OR a = 5', 'a = 5 OR a = 1 AND a = 2', 'NOT (no = 1 AND a = 1)'],
  ];
  const others = [
    'a = 6',
    "a = '05'",
    'no = 1',
    'no <> 1',
    'NOT no = 1',
    "no NOT IN ('x')",
    's > 1',
    '(a = 5 OR a = 1) AND a = 2',
  ];
  expect([...matching, ...others].filter(matches)).toEqual(matching);
});

test('invalid conditions are refused', () => {
  for (const text of [
    '',
    'a',
    'a =',
    "a > 'x'",
    'a IN (1)',
    "a = 'x",
    '(a = 1',
    'a = 1 b',
    'a != 1',
    `${'('.repeat(9999)}TRUE`,
  ])
    expect(() => parseSql(text), text).toThrow('the SQL filter is not valid');
});

test('seeded: mutated filters are parsed or refused, and NOT NOT changes nothing', () => {
  let seed = 27;
  const randomBelow = (n) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % n;
  };
  const words =
    "( a >= 5 AND NOT s IN ( 'x' , 'y' ) ) OR no IS NOT NULL OR x.y BETWEEN -1 AND 2e3 AND yes = TRUE".split(' ');
  const pieces = [...words, "'", '\0', '😀', '1e999', '.', '<>', 'constructor', 'CONTAINS'];
  let parsedCount = 0;
  for (let round = 0; round < 3000; round++) {
    const mutated = [...words];
    for (let left = 1 + randomBelow(2); left > 0; left--)
      mutated.splice(randomBelow(words.length), randomBelow(3), pieces[randomBelow(pieces.length)]);
    const text = mutated.join(' ');
    let result: unknown;
    try {
      result = matches(text);
    } catch (error) {
      expect(error.refusal, text).toBe('FILTER_INVALID');
      continue;
    }
    expect(matches(`NOT NOT (${text})`), text).toBe(result);
    parsedCount++;
  }
  expect(parsedCount).toBeGreaterThan(50);
});
