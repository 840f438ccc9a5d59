import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { UNAVAILABLE } from '../faults/chaos/namespaces.ts';
import { ROOT } from '../support/root.ts';

test.each([
  ['runs', {}, 0, /2 passed, 0 failed\n$/],
  ['cannot run on this machine', { ON_released: `exit ${UNAVAILABLE}` }, 1, /could not run.*1 passed, 1 failed\n$/s],
  ['cannot be installed', { ON_INSTALL: 'false' }, 1, /Failed: released.*1 passed, 1 failed\n$/s],
])('CI reports a step that %s', (_, env, status, output) => {
  const result = checkout().run(['--short', 'check', 'released'], env);
  expect(result.stdout).toMatch(output);
  expect(result.status).toBe(status);
});

test('the workflow runs the suites as root, which some of them need', () => {
  const { steps } = parse(readFileSync(join(ROOT, '.github/workflows/ci.yml'), 'utf8')).jobs.test;
  const commands = steps.flatMap(({ run = '' }) => run.split('\n')).filter((line) => /\.ci\/run|test:all/.test(line));
  expect(commands).toEqual([expect.stringMatching(/^sudo /), expect.stringMatching(/^sudo /)]);
});

describe('test:all', () => {
  const STEPS = ['--jobs', '1', 'year', 'raft-core', 'fsync'];

  test('repeats a step only if its inputs, its settings or the requested seed have changed', () => {
    const { run, write } = checkout();
    expect(run(['--status', ...STEPS])).toMatchObject({ status: 3, ran: [] });
    expect(run(STEPS)).toMatchObject({ status: 0, ran: ['year', 'raft-core', 'fsync'] });
    write('CHANGELOG.md', 'more');
    const stdout = expect.stringMatching(/Not repeated: 3 steps.*\n0 passed, 0 failed\n$/s);
    expect(run(STEPS)).toMatchObject({ status: 0, ran: [], stdout });
    expect(run(['--status', ...STEPS]).status).toBe(0);
    write('server/src/new.ts', '');
    expect(run(['--status', ...STEPS]).stdout).toMatch(/fsync .* inputs changed\nOwed: 1 of 3/);
    expect(run(STEPS).ran).toEqual(['fsync']);
    expect(run(['year'], { ROBUSTMQ_SEED: '7' }).ran).toEqual(['year']);
    expect(run(['year'], { KAFKA: 'apache' }).ran).toEqual(['year']);
  });

  test('runs a failed step first, with the same seed', () => {
    const { run, write } = checkout();
    const first = run(STEPS, { ON_fsync: 'exit 1' });
    expect(first).toMatchObject({ status: 1, seed: expect.any(String) });
    expect(run(['fsync'], { ROBUSTMQ_SEED: '5', ON_fsync: 'exit 1' }).seed).toBe(first.seed);
    write('package-lock.json', '{}');
    expect(run(STEPS)).toMatchObject({ status: 0, ran: ['fsync', 'year', 'raft-core'], seed: first.seed });
  });

  test('continues after kill -9', () => {
    const { run } = checkout();
    const first = run(STEPS, { ON_fsync: 'kill -9 $RUNNER' });
    expect(first.signal).toBe('SIGKILL');
    expect(run(STEPS)).toMatchObject({ status: 0, ran: ['fsync'], seed: first.seed });
  });

  test('ends a step at --minutes, counts it as neither passed nor failed, and continues later', () => {
    const { run } = checkout();
    const stdout = expect.stringMatching(/Owed: 2 of 2.*\n0 passed, 0 failed\n$/s);
    expect(run(['--minutes', '0.03', 'year', 'fsync'], { ON_fsync: 'sleep 600' })).toMatchObject({ status: 3, stdout });
    expect(run(['--minutes', '2', 'year', 'fsync'])).toMatchObject({ status: 3, ran: ['fsync'] });
    expect(run(['--minutes', '2', 'year', 'fsync'])).toMatchObject({ status: 0, ran: ['year'] });
  });

  test('says that a step needs more than --minutes, and lets it clean up', () => {
    const { run } = checkout();
    const ON_fsync = 'trap "echo cleaned >>.cache/ran; exit" TERM; sleep 600 & wait';
    expect(run(['--minutes', '0.05', 'fsync'], { ON_fsync })).toMatchObject({
      ran: ['fsync', 'cleaned'],
      stdout: expect.stringContaining('No step finished within 0.05 minutes. Raise --minutes.'),
    });
  });

  test('lets a step clean up after Ctrl-C, and still owes it', () => {
    const { run } = checkout();
    const ON_fsync = 'trap "echo cleaned >>.cache/ran; exit 0" TERM; sleep 600 & kill -INT $RUNNER; wait';
    expect(run(['fsync'], { ON_fsync })).toMatchObject({ status: 3, ran: ['fsync', 'cleaned'] });
    expect(run(['--status', 'fsync']).stdout).toContain('never run');
  });

  test('still owes a step whose input changed while it ran, even if the change is undone', () => {
    const { run, write } = checkout();
    write('core/a.ts', '');
    expect(run(['year'], { ON_year: 'echo changed >core/a.ts' }).status).toBe(3);
    write('core/a.ts', '');
    expect(run(['year']).ran).toEqual(['year']);
  });

  test('records the times of passed steps on request', () => {
    const { run, copy } = checkout();
    const ON_year = `echo '["package.json",[2,1]]' >"$ROBUST_TEST_TIMES"`;
    run(['--times', 'year', 'fsync'], { ON_year, ON_fsync: 'exit 1' });
    const { all, files } = JSON.parse(readFileSync(join(copy, 'tools/suites/times.json'), 'utf8'));
    expect(all.year).not.toEqual([600, 600]);
    expect([all.fsync, files]).toEqual([[10, 10], { 'package.json': [2, 1] }]);
    expect(run(['year']).ran).toEqual([]);
  });

  test('--untimed measures only what has no time, also after a pass, and says what leaves CI', () => {
    const { run, write, copy } = checkout();
    const [known, slow] = ['core/test/known.long.test.ts', 'core/test/slow.long.test.ts'];
    for (const file of [known, slow]) write(file, '');
    const before = { all: { fsync: [10, 10], 'long-core': [9, 9] }, files: { [known]: [1, 1] } };
    write('tools/suites/times.json', JSON.stringify(before));
    const words = ['--untimed', 'long-core', 'year', 'fsync'];
    run(['year']);
    const stdout = expect.stringContaining(`year\n${slow}\nUntimed: 1 of 3 steps, and 1 long files.`);
    expect(run(['--status', ...words])).toMatchObject({ status: 3, ran: [], stdout });
    expect(run(words, { ON_long: 'exit 1', ON_year: 'exit 1' })).toMatchObject({ status: 1, stdout });

    const ON_long = `printf '["%s",[9,8]]\\n' ${known} ${slow} >"$ROBUST_TEST_TIMES"`;
    const leaves = expect.stringContaining(`CI no longer runs ${slow}`);
    expect(run(words, { ON_long })).toMatchObject({ status: 0, ran: ['long', 'year'], stdout: leaves });
    expect(JSON.parse(readFileSync(join(copy, 'tools/suites/times.json'), 'utf8'))).toEqual({
      all: { ...before.all, year: expect.any(Array) },
      files: { ...before.files, [slow]: [9, 8] },
    });
    expect(run(words)).toMatchObject({ status: 0, ran: [] });
  });

  test('does not shorten CI', () => {
    const { run } = checkout();
    for (const flags of [[], ['--short'], ['--short']]) expect(run([...flags, 'check']).ran).toEqual(['check']);
  });

  test.each(['--minutes=soon', '--shard=3/2', '--jobs=0', '--unknown', 'nothing'])('refuses %s', (word) => {
    expect(checkout().run([word])).toMatchObject({ status: 2, ran: [], stderr: expect.stringContaining('--status') });
  });
});

/** A copy of the runner with scripts in place of npm and the installers. A suite runs the command in `ON_SUITE`. */
function checkout() {
  const copy = mkdtempSync(join(tmpdir(), 'robust ci é-'));
  onTestFinished(() => rmSync(copy, { recursive: true }));
  for (const path of ['package.json', '.gitignore', 'tools', 'test/support/reference-files.ts'])
    cpSync(join(ROOT, path), join(copy, path), { recursive: true });
  const write = (path: string, text: string) => {
    mkdirSync(dirname(join(copy, path)), { recursive: true });
    writeFileSync(join(copy, path), text, { mode: 0o755 });
  };
  write('bin/npm', '#!/bin/sh\necho $4 $ROBUSTMQ_SEED >>.cache/ran; eval "$(printenv ON_$4)"');
  for (const name of ['commands', 'raft-core']) write(`tools/install/${name}.sh`, '#!/bin/sh\n$ON_INSTALL');
  write('tools/suites/times.json', '{ "all": { "year": [600, 600], "fsync": [10, 10] }, "files": {} }');
  spawnSync('git', ['init'], { cwd: copy });
  const run = (words: readonly string[], env = {}) => {
    write('.cache/ran', '');
    const result = spawnSync('sh', ['-c', 'RUNNER=$$ exec "$0" tools/ci.ts "$@"', process.execPath, ...words], {
      cwd: copy,
      env: { PATH: `${join(copy, 'bin')}:${process.env.PATH}`, ...env },
      encoding: 'utf8',
    });
    const log = readFileSync(join(copy, '.cache/ran'), 'utf8');
    return { ...result, ran: log.match(/^\S+/gm) ?? [], seed: / (\d+)/.exec(log)?.[1] };
  };
  return { run, write, copy };
}
