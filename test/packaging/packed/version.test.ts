import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CORE_VERSION } from '@robustmq/core/internal/runtime';
import { expect, test } from 'vitest';
import { filesWithVersion } from '../../../tools/release/version-files.ts';
import { ROOT } from '../../support/root.ts';

const read = (...path: string[]): string => readFileSync(join(ROOT, ...path), 'utf8');
const foldersIn = (parent: string): string[] =>
  readdirSync(join(ROOT, parent), { withFileTypes: true }).flatMap((entry) => (entry.isDirectory() ? entry.name : []));

const releases = foldersIn('test/released');

test('all packages, their ranges, the lock file and the chart have the same version', () => {
  const differing = (version: string): string[] =>
    filesWithVersion(version).flatMap(({ path, text }) => (text === readFileSync(path, 'utf8') ? [] : path));
  expect(differing(CORE_VERSION), 'run tools/release/set-version.ts').toEqual([]);
  expect(differing('99.0.0')).toHaveLength(filesWithVersion('99.0.0').length);
});

test('no released commit has the current version', () => {
  const rows = [...read('docs/reference/versioning.md').matchAll(/^\| `([0-9a-f]{7,})` \| (\d+\.\d+\.\d+) \|/gm)];
  expect(rows.map(([, commit]) => commit).sort(), 'docs/reference/versioning.md lists every release').toEqual(
    releases.toSorted(),
  );
  expect(rows.map(([, , version]) => version)).not.toContain(CORE_VERSION);
});

test.each([
  ...globSync('test/released/*/engine*', { cwd: ROOT }).sort(),
  ...foldersIn('examples').flatMap((name) => (name.startsWith('robust-engine-') ? `examples/${name}` : [])),
  'create-robust-engine/template',
])('the peer range of %s accepts the current version', (folder) => {
  const range: string = JSON.parse(read(folder, 'package.json')).peerDependencies['@robustmq/core'];
  // before 1.0, a caret accepts only later patch versions
  const [, minor, patch] = /^\^(0\.[1-9]\d*)\.(\d+)$/.exec(range) ?? [];
  const [, currentMinor, currentPatch] = /^(\d+\.\d+)\.(\d+)$/.exec(CORE_VERSION) ?? [];
  expect(currentMinor, range).toBe(minor);
  expect(Number(currentPatch), range).toBeGreaterThanOrEqual(Number(patch));
});
