import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join, matchesGlob } from 'node:path';
import { expect, test } from 'vitest';
import { filesOf, inputsAmong } from '../../tools/suites/inputs.ts';
import { SUITES } from '../../tools/suites/parts.ts';
import { ALL, CI, nameOf, type Step } from '../../tools/suites/plans.ts';
import config from '../../vitest.config.ts';

const IGNORED = ['**/node_modules', '**/dist', 'built', 'packed', 'data', 'test/released/*/**/test'];

/** Test files that vitest does not run in `test:all`, by the suite that runs them. */
const RUN_OTHERWISE = {
  packed: 'create-robust-engine/template*/test/*',
  installs: 'examples/broker-in-tests/{jest,node-test,vitest}/*',
  containers: 'examples/{conformance-in-a-container,robust-engine-{postgres,valkey}/test}/*',
  'example-tests': 'examples/robust-engine-{level,sqlite}/test/*',
  coverage: 'engines/local-file/test/conformance.long.test.ts',
};

const projects = config.test.projects.map(({ test: { name, include, exclude = [] } }) => ({
  name,
  files: globSync(include, { exclude: [...IGNORED, ...exclude] }),
}));

test('every test file belongs to a suite', () => {
  const run = new Set([...ALL.flatMap(testsOf), ...globSync(Object.values(RUN_OTHERWISE))]);
  const all = globSync('**/*.{test,spec}.{ts,mts,cts,js,mjs,cjs}', { exclude: IGNORED });
  expect(all.length).toBeGreaterThan(500);
  expect(all.filter((file) => !run.has(file))).toEqual([]);
  expect(Object.keys(SUITES)).toEqual(expect.arrayContaining(Object.keys(RUN_OTHERWISE)));
});

test('a step runs exactly the files that it names, and each of its patterns matches one', () => {
  for (const step of [...CI, ...ALL].filter(({ files }) => files !== undefined)) {
    expect(testsOf(step), nameOf(step)).toEqual(filesOf(step));
    expect([...step.files, ...(step.except ?? [])].filter((pattern) => globSync(pattern).length === 0)).toEqual([]);
  }
});

test("a step's inputs exist, and include the test code that it loads and the pages that this reads", () => {
  const missing = ALL.flatMap((step) => {
    const { run, inputs = [] } = SUITES[step.suite];
    const scripts = run.replace('$name', step.flags?.[0] ?? '').match(/(?<=node )\S+\.ts/g) ?? [];
    const used = [...usedBy([...testsOf(step), ...scripts])];
    const selecting = new Set(inputsAmong(used, step));
    const absent = [...inputs, ...(step.inputs ?? [])].filter((folder) => !existsSync(folder));
    return [...used.filter((file) => !selecting.has(file)), ...absent].map((file) => `${nameOf(step)}: ${file}`);
  });
  expect(missing).toEqual([]);
});

test('a change selects the steps that depend on it', () => {
  const selectedBy = (path) => ALL.filter((step) => inputsAmong([path], step).length > 0).map(nameOf);
  expect(selectedBy('CHANGELOG.md')).toEqual(['quick', 'suites']);
  expect(selectedBy('test/clients/qpid/any.java')).toEqual(['quick', 'suites', 'qpid']);
  for (const path of ['package-lock.json', 'test/support/wait.ts', 'a-new-package/src/index.ts'])
    expect(selectedBy(path)).toEqual(ALL.map(nameOf));
  expect(selectedBy('core/src/engine.ts')).toEqual(ALL.map(nameOf).filter((name) => name !== 'raft-core'));
  const amqp = selectedBy('brokers/amqp/src/index.ts');
  expect(amqp).toEqual(expect.arrayContaining(['long-amqp', 'long-server', 'amqp-clients', 'crash-cluster']));
  expect(amqp.filter((name) => /^(conformance|sim|year)/.test(name))).toEqual([]);
});

/** The files that vitest runs for a step. It takes each path on its command line as a part of a file's name. */
function testsOf(step: Step): string[] {
  const [, pattern, path] = /--project '?([\w*-]+)'?(?: (\w\S*))?/.exec(SUITES[step.suite].run) ?? [];
  const filters = [...filesOf(step), ...(path ? [path] : [])];
  const files = projects.flatMap(({ name, files }) => (pattern && matchesGlob(name, pattern) ? files : []));
  return files.filter((file) => filters.length === 0 || filters.some((filter) => file.includes(filter))).sort();
}

/** Follows relative imports through test code. README.md stands for any page. */
function usedBy(entries: readonly string[]): Set<string> {
  const used = new Set(entries);
  for (const file of used) {
    if (!/\.m?[jt]s$/.test(file) || file.includes('/src/')) continue;
    const text = readFileSync(file, 'utf8');
    // tools/conformance.ts only writes a page
    if (/\.md['`]/.test(text) && file !== 'tools/conformance.ts') used.add('README.md');
    for (const [, path] of text.matchAll(/(?:from |import\(|new URL\()'(\.[^']+\.\w+)'/g))
      if (existsSync(join(dirname(file), path))) used.add(join(dirname(file), path));
  }
  return used;
}
