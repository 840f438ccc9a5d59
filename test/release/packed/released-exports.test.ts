import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { writtenReports } from '../../../tools/api-report.ts';

// The API report test keeps docs/api in sync with the build.
const exported = new Set<string>();
for (const page of writtenReports().values())
  for (const [, entry, list = ''] of page.matchAll(/^## `(.+)`\n\n((?:- .*\n)*)/gm))
    for (const [, name] of list.matchAll(/^- `([^`]+)`/gm)) exported.add(`${entry} ${name}`);

const LISTS = [
  '12e6491/exports.txt',
  '015ad3f6/surface.txt',
  'a633bc55/surface.txt',
  'c070b21f/surface.txt',
  '6e520497/surface.txt',
];

test.each(LISTS)('every name listed in %s is still exported', (file) => {
  const text = readFileSync(new URL(`../../released/${file}`, import.meta.url), 'utf8');
  const released = [...text.matchAll(/^(?:export|type) (.+)$/gm)].map(([, name = '']) => name);
  expect(released.length).toBeGreaterThan(100);
  const gone = released.filter((name) => !exported.has(name));
  expect(gone, 'a released name must stay, at least as a deprecated alias: docs/reference/versioning.md').toEqual([]);
});
