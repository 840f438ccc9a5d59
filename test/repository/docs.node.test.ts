import { existsSync, globSync, readFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { silentLogger } from '@robustmq/core';
import { CORE_SCHEMA, loadConfig } from '@robustmq/core/internal/config';
import { startNode } from '@robustmq/server';
import { describe, expect, test } from 'vitest';
import { benchmarkPages } from '../../bench/docs/pages.ts';
import { allErrors } from '../../server/src/features/registry.ts';
import { FIRST_PARTY_BROKERS, FIRST_PARTY_ENGINES } from '../../server/src/node/plugins.ts';
import { codesInSource, filesBelow, metricNamesInSource, metricsInSource, pages, ROOT } from '../../tools/docs/docs.ts';
import { suitesPage } from '../../tools/docs/suites.ts';
import { headingsOf } from '../support/headings.ts';

describe('the generated pages match the output of `npm run docs`:', async () => {
  for (const { path, text } of [...(await pages()), suitesPage(), ...benchmarkPages()])
    test(path, () =>
      expect(readFileSync(join(ROOT, path), 'utf8') === text, `${path} is out of date: run npm run docs`).toBe(true),
    );
});

test('every error code of the source is explained, and every explained code is in the source', async () => {
  expect([...codesInSource()].toSorted()).toEqual(Object.keys(await allErrors()).toSorted());
});

test('every metric of the source has a help text that the scan finds', () => {
  const described = new Set(metricsInSource().map(({ name }) => name));
  expect([...metricNamesInSource()].filter((name) => !described.has(name))).toEqual([]);
});

test('every metric of a running node is on the page, with its type', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'robust-docs-'));
  const sets = ['admin.port=0', 'brokers.mqtt.port=0', 'brokers.kafka.port=0'];
  const config = await loadConfig({
    env: {},
    cwd: folder,
    sets,
    engines: FIRST_PARTY_ENGINES,
    brokers: FIRST_PARTY_BROKERS,
  });
  const node = await startNode(config, { logger: silentLogger });
  try {
    const types = [...(await node.metrics.text()).matchAll(/^# TYPE (robust_\w+) (\w+)$/gm)];
    expect(types.length).toBeGreaterThan(10);
    const page = readFileSync(join(ROOT, 'docs/metrics-and-errors.md'), 'utf8');
    for (const [, name, type] of types) expect(page).toContain(`| \`${name}\` | ${type} |`);
  } finally {
    await node.stop();
    await rm(folder, { recursive: true });
  }
});

test('every setting of core has a description', () => {
  const undocumented: string[] = [];
  const walk = (properties: Readonly<Record<string, Record<string, unknown>>>, path: string): void => {
    for (const [name, { description, properties: inner }] of Object.entries(properties)) {
      if (typeof description !== 'string' || description === '') undocumented.push(path + name);
      // our own schema guarantees the type
      if (inner !== undefined) walk(inner as typeof properties, `${path}${name}.`);
    }
  };
  walk(CORE_SCHEMA.properties as Parameters<typeof walk>[0], '');
  expect(undocumented).toEqual([]);
});

test('links between our own pages resolve, including their anchors', () => {
  const broken = ownPages().flatMap(({ path, text }) =>
    [...text.matchAll(/\]\(([^)#\s]*)(?:#([^)\s]+))?\)/g)]
      .filter(([, target]) => !/^[a-z]+:/.test(target))
      .filter(([, target, heading]) => {
        const to = target === '' ? path : join(dirname(path), target);
        return (
          !existsSync(join(ROOT, to)) ||
          (heading !== undefined && !headingsOf(readFileSync(join(ROOT, to), 'utf8')).has(heading))
        );
      })
      .map(([link]) => `${path} -> ${link}`),
  );
  expect(broken).toEqual([]);
});

test('only the pages about releases name an earlier one', () => {
  const aboutReleases = /^(CHANGELOG\.md|docs\/.*\b(upgrading|versioning)\.md)/;
  const commits = globSync('*/', { cwd: join(ROOT, 'test/released') });
  expect(commits.length).toBeGreaterThan(5);
  const past = new RegExp(
    [
      ...commits,
      // a plug-in's first version is 0.1.0 too, and a scorecard says which suite measured it
      '(?<!suite )\\b0\\.1\\.[1-9]\\d*\\b',
      '(release|chart) 0\\.1\\.0',
      '(older|earlier|early) (release|node)',
      '\\ba rollback|rollback check|roll back (a node|to)',
    ].join('|'),
    'gi',
  );
  const found = ownPages()
    .filter(({ path }) => !aboutReleases.test(path))
    .flatMap(({ path, text }) => (text.match(past) ?? []).map((words) => `${path}: ${words}`));
  expect(found).toEqual([]);
});

test('the README has at most 120 lines', () => {
  expect(readFileSync(join(ROOT, 'README.md'), 'utf8').trimEnd().split('\n').length).toBeLessThanOrEqual(120);
});

test('the guide has at most eight pages and 6,000 words', () => {
  const guide = filesBelow(join(ROOT, 'docs/guide'));
  expect(guide.length).toBeLessThanOrEqual(8);
  expect(guide.flatMap(({ text }) => text.trim().split(/\s+/)).length).toBeLessThanOrEqual(6_000);
});

test('the index lists every page of the manual', () => {
  const index = readFileSync(join(ROOT, 'docs/README.md'), 'utf8');
  const unlisted = filesBelow(join(ROOT, 'docs'))
    .map(({ path }) => path.slice('docs/'.length))
    .filter((path) => path.endsWith('.md') && !/^(api\/|decisions\/\d|README)/.test(path))
    .filter((path) => !index.includes(`](${path})`));
  expect(unlisted).toEqual([]);
});

test('every page and anchor that the source, dashboard, chart or templates name exists', () => {
  const folders = globSync(
    [
      '{*,brokers/*,engines/*,examples/*,meta/*}/src',
      'server/{bin,dashboard}',
      'docker',
      'create-robust-engine/template*',
    ],
    { cwd: ROOT },
  );
  const mentions = folders
    .flatMap((folder) => filesBelow(join(ROOT, folder)))
    .flatMap(({ path, text }) =>
      [...text.matchAll(/(?<!\w\/?)(docs\/[\w./-]+\.md)(?:#([\w-]+))?/g)].map(([, page, anchor]) => ({
        path,
        page,
        anchor,
      })),
    );
  expect(mentions.map(({ path }) => path)).toContain('server/src/cli/help.ts');
  const broken = mentions.filter(
    ({ page, anchor }) =>
      !existsSync(join(ROOT, page)) ||
      (anchor !== undefined && !headingsOf(readFileSync(join(ROOT, page), 'utf8')).has(anchor)),
  );
  expect(broken).toEqual([]);
});

/** The manual, and the pages at the top of the repository and in its packages. */
function ownPages() {
  const folders = [
    'docs',
    'conformance',
    'create-robust-engine',
    'engines',
    'brokers',
    'core',
    'meta',
    'proto',
    'server',
    'tables',
    'examples',
    'docker',
  ];
  return [
    ...folders.flatMap((folder) => filesBelow(join(ROOT, folder))).filter(({ path }) => path.endsWith('.md')),
    ...globSync(['*.md', '{test,bench}/README.md'], { cwd: ROOT }).map((path) => ({
      path,
      text: readFileSync(join(ROOT, path), 'utf8'),
    })),
  ];
}
