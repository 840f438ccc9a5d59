import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { publishedPackages } from '../../tools/release/published.ts';
import { ROOT } from '../support/root.ts';
import { entriesIn, errorsInDeclarations, incompatibilities } from './types/compare.ts';

const ARCHIVES = join(import.meta.dirname, 'types');
const BUILD_TIMEOUT_MS = 300_000;

/** Reported differences that are accepted, each with its reason. */
const ALLOWED: Readonly<Record<string, readonly string[]>> = {
  '015ad3f6': [
    // `code` has gained values, and new error codes can appear at any time.
    '@robustmq/core StorageProblem read',
    // The limit was raised, and the type of a constant is its value.
    '@robustmq/broker-common MAX_LEVELS used',
    // The member still exists, inherited from `SubjectSettings`.
    '@robustmq/broker-common Head.compatibility members',
  ],
  // `code` has gained a value, as above.
  a633bc55: ['@robustmq/core StorageProblem read'],
};

let work: string;

beforeEach(() => {
  // inside the repository, where the compiler finds node_modules
  mkdirSync(join(ROOT, '.cache'), { recursive: true });
  work = mkdtempSync(join(ROOT, '.cache/released-types-'));
});

afterEach(() => rmSync(work, { recursive: true }));

function builtEntries() {
  execFileSync(join(ROOT, 'node_modules/.bin/tsc'), ['-b'], { cwd: ROOT, stdio: 'inherit' });
  return entriesIn(publishedPackages().map(({ folder }) => join(ROOT, folder)));
}

test('no published declaration names a member that was left out as internal', { timeout: BUILD_TIMEOUT_MS }, () => {
  expect(errorsInDeclarations(work, builtEntries())).toEqual([]);
});

const releases = readdirSync(ARCHIVES).flatMap((name) => /^(.+)\.tar\.xz$/.exec(name)?.[1] ?? []);

test.each(releases)(
  'the public types are compatible with those of %s',
  (release) => {
    execFileSync('tar', ['xf', join(ARCHIVES, `${release}.tar.xz`), '-C', work]);
    const found = incompatibilities(work, builtEntries());
    expect([...found.keys()].sort(), [...found.values()].join('\n')).toEqual(ALLOWED[release]?.toSorted() ?? []);
  },
  BUILD_TIMEOUT_MS,
);

/** A declaration before and after a change, and the checks that the change must fail. */
const CHANGES: readonly (readonly [before: string, after: string, failed: readonly string[]])[] = [
  ['interface A { a: 1 }', 'interface A { a: 1; b?: 1 }', []],
  ['interface B { a: 1 }', 'interface B { a: 1; b: 1 }', ['B implemented']],
  ['interface C { a: 1; b?: 1 }', 'interface C { a: 1 }', ['C members']],
  ['interface D { a: { b: 1; c?: 1 } }', 'interface D { a: { b: 1 } }', ['D members']],
  ['interface E { m(a: 1 | 2): void }', 'interface E { m(a: 1): void }', ['E read']],
  ['class F { m(): void }', 'class F { m(): void; n(): void }', []],
  ['class G { m(): void }', 'class G { n(): void }', ['G members', 'G read']],
  ['class H { constructor() }', 'class H { constructor(a: 1) }', ['H constructed']],
  ['class I { static m(): 1 }', 'class I { static m(): 2 }', ['I statics']],
  ['function j(a: F): void', 'function j(a: F, b?: 1): void', []],
  ['function k(a: 1 | 2): void', 'function k(a: 1): void', ['k used']],
  ['type L = 1 | 2', 'type L = 1', ['L implemented']],
  ['const m: 1', 'const n: 1', ['m exported']],
  ['function o(a: O): void;\ninterface O { a?: 1 }', 'function o(a: O): void;\ninterface O {}', ['O.a members']],
];

test('the comparison reports breaking changes, and accepts additions', () => {
  const build = (folder: string, declarations: readonly string[]): string => {
    mkdirSync(join(work, folder, 'dist'), { recursive: true });
    const manifest = { name: 'sample', type: 'module', exports: { '.': './src/index.ts' } };
    writeFileSync(join(work, folder, 'package.json'), JSON.stringify(manifest));
    const text = declarations.map((declaration) => `export declare ${declaration}\n`).join('');
    writeFileSync(join(work, folder, 'dist/index.d.ts'), `${text}export {};\n`);
    return join(work, folder);
  };
  const released = build(
    'released',
    CHANGES.map(([before]) => before),
  );
  const current = build(
    'current',
    CHANGES.map(([, after]) => after),
  );
  const labels = [...incompatibilities(released, entriesIn([current])).keys()];
  const expected = CHANGES.flatMap(([, , failed]) => failed.map((check) => `sample ${check}`));
  expect(labels.filter((label) => label.startsWith('sample ')).sort()).toEqual(expected.sort());
});
