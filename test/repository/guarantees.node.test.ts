import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

const PAGE = new URL('../../docs/reference/guarantees.md', import.meta.url);
const text = readFileSync(PAGE, 'utf8');
const [header, , ...rows] = [...text.matchAll(/^\|(.+)\|$/gm)].map(([, row]) => row.split('|'));
const links = [...text.matchAll(/^\[(.+?)\]: (\S+\.ts) "(.+)"$/gm)];

test('each guarantee links to a test, or says that it is not tested or does not apply', () => {
  expect(rows).not.toEqual([]);
  for (const [subject, ...cells] of rows) {
    expect(cells, subject).toHaveLength(header.length - 1);
    for (const cell of cells) expect(cell, subject).toMatch(/\[.+\]\[.+\]|not tested|does not apply/);
  }
});

test('each link in the table has one definition with a title, and each definition is used', () => {
  const used = new Set([...text.matchAll(/\]\[(.+?)\]/g)].map(([, label]) => label));
  expect(links.map(([, label]) => label).sort()).toEqual([...used].sort());
});

test("each link's title occurs in its test file", () => {
  const stale = links.filter(([, , path, title]) => !readFileSync(new URL(path, PAGE), 'utf8').includes(title));
  expect(stale.map(([definition]) => definition)).toEqual([]);
});

test("no link's title is only an identifier or a flag", () => {
  expect(links.map(([, , , title]) => title).filter((title) => /^([\w.]+|--\S+)$/.test(title))).toEqual([]);
});
