import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { publishedPackages } from '../../../tools/release/published.ts';
import { isBundled } from '../../../tools/release/root-layout.ts';

/** Bundled, but also installed, because our declarations import their types. */
const NEEDED_FOR_TYPES = ['ajv', 'fastify'];

test('the root package bundles or depends on everything that operators and authors need, in the same versions', () => {
  const { dependencies, optionalDependencies } = JSON.parse(readFileSync('package.json', 'utf8'));
  const ours = new Map(publishedPackages().map(({ manifest }) => [manifest.name, manifest]));
  const needed = new Map<string, string>();
  const add = (name: string, range: string): void => {
    if (needed.has(name)) return;
    const manifest = ours.get(name);
    needed.set(name, manifest === undefined ? range : `file:built/${name.replace('@robustmq/', '')}`);
    for (const [dependency, wanted] of Object.entries(manifest?.dependencies ?? {})) add(dependency, wanted);
  };
  for (const name of [
    '@robustmq/server',
    '@robustmq/engine-key-value',
    '@robustmq/conformance',
    'create-robust-engine',
  ])
    add(name, '');
  const installed = [...needed].filter(([name]) => !isBundled(name) || NEEDED_FOR_TYPES.includes(name));
  expect(dependencies).toEqual(Object.fromEntries(installed.filter(([name]) => !ours.has(name))));
  // optional, because pnpm cannot link our packages, and some platforms have no Node binary
  const links = Object.fromEntries(installed.filter(([name]) => ours.has(name)));
  expect(optionalDependencies).toEqual({ ...links, node: '^26.0.0' });
});

test('robustmq exports the server API, and robustmq/NAME is @robustmq/NAME', () => {
  const { optionalDependencies, exports } = JSON.parse(readFileSync('package.json', 'utf8'));
  const entries = publishedPackages()
    .filter(({ manifest }) => manifest.name.startsWith('@') && optionalDependencies[manifest.name] !== undefined)
    .flatMap(({ manifest }) =>
      Object.entries(manifest.exports ?? {})
        .filter(([key, source]) => source.endsWith('.ts') && !key.startsWith('./internal'))
        .map(([key, source]) => {
          const name = manifest.name.replace('@robustmq/', '');
          return [
            `./${name}${key.slice(1)}`,
            `./built/${name}/${source.replace('./src/', 'dist/').replace(/ts$/, 'js')}`,
          ];
        }),
    );
  expect(exports).toEqual({
    './testing': { require: './built/server/dist/testing/index.cjs', default: './built/server/dist/testing.js' },
    '.': './built/server/dist/index.js',
    './package.json': './package.json',
    './built/*': './built/*',
    ...Object.fromEntries(entries),
  });
});
