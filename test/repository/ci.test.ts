import { existsSync, globSync, readFileSync } from 'node:fs';
import { setImmediate } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { installCommand } from '../../tools/install/install.ts';
import { ISOLATED } from '../../tools/suites/isolated.ts';
import { tooSlowForCi } from '../../tools/suites/long-in-ci.ts';
import { SUITES } from '../../tools/suites/parts.ts';
import { ALL, CI, FIRST, nameOf, type Step } from '../../tools/suites/plans.ts';
import { expectedSeconds, schedule, shardOf } from '../../tools/suites/schedule.ts';
import { tally } from '../../tools/suites/tally.ts';
import { referencePath } from '../support/reference-files.ts';

const jobsOf = (workflow: string) => parse(readFileSync(`.github/workflows/${workflow}.yml`, 'utf8')).jobs;

test('test:all or the weekly workflow runs every suite', () => {
  const { matrix } = jobsOf('test-quality').measure.strategy;
  const exceptions = [
    ...matrix.suite,
    ...matrix.include.map(({ suite }) => suite),
    // planned wherever its files are
    ...(referencePath('ROBUSTMQ_MQTT_SEQUENCES') === undefined ? ['mqtt-sequences'] : []),
    // parts of `native`
    'disaster',
    's3-archive',
    // parts of `crash-cluster`
    'crash-amqp',
    'crash-delayed',
    'crash-rocketmq',
  ];
  const planned = new Set([FIRST, ...ALL].map(({ suite }) => suite));
  expect([...planned, ...exceptions].sort()).toEqual(Object.keys(SUITES).sort());
});

test('the plans name suites and installers that exist, and each step once', () => {
  expect(CI.filter(({ suite }) => !(suite in SUITES))).toEqual([]);
  const needs = [...Object.values(SUITES), ...ALL, ...CI].flatMap(({ needs = [] }) => needs);
  expect(needs.filter((need) => !existsSync(installCommand(need)[0]))).toEqual([]);
  for (const plan of [CI, ALL]) expect(new Set(plan.map(nameOf)).size).toBe(plan.length);
});

test('long tests that mock modules or measure the process are listed in isolated.ts', () => {
  const isolated = new Set(globSync([...ISOLATED]));
  const all = globSync('**/*.long.test.ts', { exclude: ['**/node_modules', '**/dist'] });
  const needsIsolation = /vi\.(mock|doMock)\(|memoryUsage|getHeapStatistics|getActiveResourcesInfo/;
  expect(all.filter((file) => !isolated.has(file) && needsIsolation.test(readFileSync(file, 'utf8')))).toEqual([]);
});

test('a long file leaves CI if its recorded CPU time is over 5 s, unless CI keeps it', () => {
  const times = {
    'core/test/fast.long.test.ts': [40, 5],
    'core/test/busy.long.test.ts': [6, 5.1],
    'core/test/quick-tier.node.test.ts': [60, 60],
    'engines/segment-store/test/crash.long.test.ts': [60, 60],
  } as const;
  expect(tooSlowForCi(times)).toEqual(['core/test/busy.long.test.ts']);
});

describe('scheduling', () => {
  /** Starts a plan in two lanes. Each step lasts until the test finishes it. */
  async function start(steps: readonly Step[]) {
    const active = new Map<string, () => void>();
    const begin = (name: string) => new Promise<void>((resolve) => active.set(name, resolve));
    void schedule(steps, 2, ({ suite }) => begin(suite));
    await setImmediate();
    return async (...finished: string[]): Promise<string[]> => {
      for (const name of finished) {
        active.get(name)?.();
        active.delete(name);
      }
      await setImmediate();
      return [...active.keys()].sort();
    };
  }
  const step = (suite: string): Step => ({ suite, minutes: 1 });

  test('steps start in order, and nothing runs beside a step marked alone', async () => {
    const alone: Step = { ...step('long'), alone: true };
    const activeAfter = await start([FIRST, step('tables'), step('quic'), alone, step('quick')]);
    expect(await activeAfter()).toEqual(['check']);
    expect(await activeAfter('check')).toEqual(['quic', 'tables']);
    expect(await activeAfter('quic')).toEqual(['tables']);
    expect(await activeAfter('tables')).toEqual(['long']);
    expect(await activeAfter('long')).toEqual(['quick']);
  });

  test.each([1, 3, 99])('%i shards each begin with the build, and together have every other step once', (count) => {
    const shards = Array.from({ length: count }, (_, at) => shardOf([FIRST, ...ALL], at + 1, count));
    expect(shards.map(([first]) => first)).toEqual(Array(count).fill(FIRST));
    expect(shards.flatMap((steps) => steps.slice(1).map(nameOf)).sort()).toEqual(ALL.map(nameOf).sort());
  });

  test('each nightly shard fits its job, even in one lane at half the speed after an hour of installing', () => {
    const job = jobsOf('ci').test;
    const shards = JSON.parse(/'(\[1, .*?\])'/.exec(job.strategy.matrix.shard)[1]);
    const limit = Number(/--minutes (\d+)/.exec(job.steps.map(({ run }) => run).join())[1]);
    expect(shards).toEqual(shards.map((_, at) => at + 1));
    expect(limit).toBeLessThan(job['timeout-minutes']);
    for (const shard of shards) {
      const seconds = shardOf([FIRST, ...ALL], shard, shards.length).reduce((sum, s) => sum + expectedSeconds(s), 0);
      expect(60 + (2 * seconds) / 60, `shard ${shard}; add one to ci.yml`).toBeLessThan(limit);
    }
  });

  test.each([1, 2, 5])('every step runs exactly once in %i lanes', async (jobs) => {
    const ran: Step[] = [];
    const run = async (each: Step) => void ran.push(await setImmediate(each));
    await schedule([FIRST, ...CI], jobs, run);
    expect(ran.map((each) => [FIRST, ...CI].indexOf(each)).sort((a, b) => a - b)).toEqual(
      [FIRST, ...CI].map((_, at) => at),
    );
  });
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
