import { existsSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { installCommand } from '../tools/install/install.ts';
import { LOCAL_FILE_CONFORMANCE, PACKAGES, SUITES } from '../tools/suites/parts.ts';
import { ALL, CI, FIRST } from '../tools/suites/plans.ts';
import { tally } from '../tools/suites/tally.ts';

test('test:all runs every suite', () => {
  const exceptions = [
    // they measure the tests, not the product
    'coverage',
    'stryker',
    'stryker-engine',
    // runs a folder that the caller names
    'mqtt-sequences',
    // a part of `native`
    's3-archive',
  ];
  const planned = new Set([FIRST, ...ALL].map(({ suite }) => suite));
  expect([...planned, ...exceptions].sort()).toEqual(Object.keys(SUITES).sort());
});

test('the plans name suites, installers and files that exist', () => {
  expect(CI.filter(({ suite }) => !(suite in SUITES))).toEqual([]);
  const needs = [...Object.values(SUITES), ...Object.values(PACKAGES)].flatMap(({ needs = [] }) => needs);
  expect(needs.filter((need) => !existsSync(installCommand(need)[0]))).toEqual([]);
  expect(existsSync(LOCAL_FILE_CONFORMANCE)).toBe(true);
});

describe('counting', () => {
  const report = (...statuses) => ({ testResults: [{ assertionResults: statuses.map((status) => ({ status })) }] });

  test.each([
    ['a suite that prints no count is one test', { output: 'done' }, 1, 0],
    ['a failed suite that prints no count is one failure', { exitCode: 1 }, 0, 1],
    ['the last line is read', { output: 'x\n12 passed, 2 failed\n', exitCode: 1 }, 12, 2],
    ['scorecard rows are added', { output: 'a passed 3 (x) failed 0\nb passed 4 (y) failed 1\n', exitCode: 1 }, 7, 1],
    ['a skipped test is a failure', { report: report('passed', 'skipped') }, 1, 1],
    ['tests that a filter left out are not failures', { report: report('passed', 'skipped'), maySkip: true }, 1, 0],
    ['a filter that matches nothing is a failure', { report: report('skipped'), maySkip: true }, 0, 1],
    ['an error outside the tests is a failure', { report: report('passed'), exitCode: 1 }, 1, 1],
  ])('%s', (_, outcome, passed, failed) => {
    expect(tally({ exitCode: 0, output: '', ...outcome })).toEqual({ passed, failed });
  });
});
