import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { ROOT, sources } from '../../tools/docs/docs.ts';
import { declarationOf, ENTRY_POINTS, exportsOf, withSignatures } from './exported-names.ts';

/** What users read and copy. */
const MANUAL = [
  'README.md',
  'docs/{guide,reference}/**/*.md',
  '{core,conformance,create-robust-engine,engines/key-value,engines/objects}/*.md',
  '{examples,conformance/examples,create-robust-engine/template*}/**/*.{md,ts,mjs}',
];
/** The pages whose prose names functions and types. On the others, a word such as `compact` means a setting. */
const NAMES_IN_PROSE = /^(docs\/reference\/(plug-ins|versioning|features\/testing)|core|conformance|engines)/;
/** Entry points for this repository's own use. */
const INTERNAL = /\/internal\b|^@robustmq\/(meta|raft-core|proto|tables|engine-segment-store)$|^create-robust-engine$/;

const read = (path: string) => ({ path, text: readFileSync(join(ROOT, path), 'utf8') });
const manual = globSync(MANUAL, { cwd: ROOT, exclude: ['**/node_modules', '**/dist'] }).map(read);
const publicEntries = [...ENTRY_POINTS].filter(([specifier]) => !INTERNAL.test(specifier));

function importsIn(text: string): { specifier: string; name: string }[] {
  const lists = text.matchAll(/\{([^{}]*)\}\s*(?:from |= await import\(|= require\()'(@?robustmq[^']*)'/g);
  return [...lists].flatMap(([, list, written]) => {
    const specifier = written.replace(/^robustmq(?=$|\/testing)/, 'robustmq/server').replace(/^@?/, '@');
    return [...list.matchAll(/(?:^|,)\s*(?:type )?(\w+)/g)].map(([, name]) => ({ specifier, name }));
  });
}

test('the manual imports only public names', () => {
  const exported = new Map(publicEntries.map(([specifier, file]) => [specifier, exportsOf(file)]));
  const wrong = manual.flatMap(({ path, text }) =>
    importsIn(text)
      .filter(({ specifier, name }) => !exported.get(specifier)?.includes(name))
      .map(({ specifier, name }) => `${path}: ${name} from ${specifier}`),
  );
  expect(wrong).toEqual([]);
});

test('a public name is one that the manual shows, or part of the signature of such a name', () => {
  const imported = manual.flatMap(({ text }) => importsIn(text));
  const pages = manual.filter(({ path }) => NAMES_IN_PROSE.test(path) && path.endsWith('.md'));
  const named = new Set(pages.flatMap(({ text }) => [...text.matchAll(/`(\w+)[`(]/g)].map(([, name]) => name)));
  const all = publicEntries.flatMap(([specifier, file]) =>
    exportsOf(file).map((name) => ({ specifier, name, declaration: declarationOf(file, name) })),
  );
  const isShown = ({ specifier, name }) =>
    name === 'default' ||
    named.has(name) ||
    imported.some((each) => each.specifier === specifier && each.name === name);
  const needed = withSignatures(all.filter(isShown).map(({ declaration }) => declaration));

  const unneeded = all.filter(({ declaration }) => !needed.has(declaration));

  expect(unneeded.map(({ specifier, name }) => `${specifier}: ${name}`)).toEqual([]);
});

test("the engines of the examples and templates import from core's `engine` entry point alone", () => {
  const engines = manual.filter(({ path }) =>
    /(robust-engine-|template)[^/]*\/src\/|^conformance\/examples/.test(path),
  );
  const specifiers = engines.flatMap(({ text }) => importsIn(text)).map(({ specifier }) => specifier);
  expect(new Set(specifiers.filter((each) => each.startsWith('@robustmq/core')))).toEqual(
    new Set(['@robustmq/core/engine']),
  );
});

test('no declaration has two public names, and none is deprecated', () => {
  const names = Map.groupBy(
    publicEntries.flatMap(([, file]) => exportsOf(file).map((name) => ({ name, at: declarationOf(file, name) }))),
    ({ at }) => at,
  );
  const aliases = [...names].filter(([, each]) => new Set(each.map(({ name }) => name)).size > 1);
  expect(aliases.map(([at]) => at)).toEqual([]);
  expect(sources().flatMap(({ path, text }) => (text.includes('@deprecated') ? [path] : []))).toEqual([]);
});
