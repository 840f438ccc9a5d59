import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { publishedPackages } from '../../../tools/release/published.ts';
import { ROOT } from '../../support/root.ts';

const manifestOf = (folder: string) => JSON.parse(readFileSync(join(ROOT, folder, 'package.json'), 'utf8'));

const MISSING = [
  'new AsyncDisposableStack();',
  'new DisposableStack();',
  'new Float16Array(1);',
  "RegExp.escape('a');",
  'Promise.try(() => 1);',
  'Error.isError(1);',
  'new URLPattern();',
  "void (await import('node:crypto')).argon2;",
  "void (await import('node:fs/promises')).mkdtempDisposable;",
];
const PRESENT = [
  "await using _file = await (await import('node:fs/promises')).open('a');",
  'Map.groupBy([1], (item) => item);',
  "void (await import('node:zlib')).zstdCompressSync;",
];

test("Node's types are those of the oldest version that the packages support", () => {
  const oldest = `>=${manifestOf('node_modules/@types/node').version.replace(/\.\d+$/, '')}`;
  for (const { folder } of publishedPackages()) expect(manifestOf(folder).engines.node, folder).toBe(oldest);
});

// A library's types can bring in newer built-ins, so each package is compiled with its own sources and imports.
test.each(publishedPackages().map(({ folder }) => folder))('%s gets no types of newer built-ins', (folder) => {
  const libraries = tsc('-p', folder, '--listFilesOnly').match(/(?<=\/lib\.)es[\w.]+(?=\.d\.ts$)/gm) ?? [];
  expect(libraries).toContain('es2023');
  expect(libraries.filter((name) => /^es(next|202[5-9])/.test(name))).toEqual([]);
});

test('the build rejects built-ins and APIs that Node 22.18 lacks', () => {
  // inside the repository, where the compiler finds node_modules
  mkdirSync(join(ROOT, '.cache'), { recursive: true });
  const work = mkdtempSync(join(ROOT, '.cache/oldest-node-'));
  onTestFinished(() => rmSync(work, { recursive: true }));
  const lines = [...MISSING, ...PRESENT];
  mkdirSync(join(work, 'src'));
  writeFileSync(join(work, 'src/index.mts'), `${lines.join('\n')}\n`);
  writeFileSync(join(work, 'tsconfig.json'), JSON.stringify({ extends: join(ROOT, 'tsconfig.base.json') }));
  const rejected = [...tsc('-p', work).matchAll(/index\.mts\((\d+),/g)].map(([, line]) => lines[Number(line) - 1]);
  expect([...new Set(rejected)]).toEqual(MISSING);
});

function tsc(...args: string[]): string {
  return spawnSync(join(ROOT, 'node_modules/.bin/tsc'), [...args, '--pretty', 'false'], { cwd: ROOT, encoding: 'utf8' })
    .stdout;
}
