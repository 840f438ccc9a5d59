import { expect, test } from 'vitest';
import { mapLinks } from '../../../tools/release/links.ts';

const move = (page: string) => mapLinks(page, (path) => (path.endsWith('.ts') ? undefined : `new/${path}`));

test.each([
  ['a link keeps its anchor', '[a](b.md#c)', '[a](new/b.md#c)'],
  ['an image is moved', '![a](b.png)', '![a](new/b.png)'],
  ['a link without a target keeps its text', 'see [`a[0]`](b.ts#L1).', 'see `a[0]`.'],
  ['reference links become inline', '[a][x] [b][y]\n[x]: c.md\n[y]: d.ts "title"\n', '[a](new/c.md) b\n'],
])('%s', (_, page, expected) => {
  expect(move(page)).toBe(expected);
});

test.each(['[a](#b)', '[a](https://example.com/b.ts#c)', '`[a](b.ts)`', '```\n[a](b.ts)\n[c]: d\n```', 'rows[0][1]'])(
  '%j is left alone',
  (page) => {
    expect(move(page)).toBe(page);
  },
);
