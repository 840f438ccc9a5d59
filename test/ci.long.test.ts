import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { UNAVAILABLE } from './chaos/namespaces.ts';

const ROOT = join(import.meta.dirname, '..');

test.each([
  ['runs', { installer: 0, suite: 0 }, 0, /2 passed, 0 failed\n$/],
  ['cannot run on this machine', { installer: 0, suite: UNAVAILABLE }, 1, /could not run.*1 passed, 1 failed\n$/s],
  ['cannot be installed', { installer: 1, suite: 0 }, 1, /Failed: three-hosts.*1 passed, 1 failed\n$/s],
])('CI reports a step that %s', (_, exitCodes, status, output) => {
  const result = runThreeHosts(exitCodes);
  expect(result.stdout).toMatch(output);
  expect(result.status).toBe(status);
});

test('the workflow runs the suites as root, which some of them need', () => {
  const { steps } = parse(readFileSync(join(ROOT, '.github/workflows/ci.yml'), 'utf8')).jobs.test;
  const commands = steps.flatMap(({ run = '' }) => run.split('\n')).filter((line) => /\.ci\/run|test:all/.test(line));
  expect(commands).toEqual([expect.stringMatching(/^sudo /), expect.stringMatching(/^sudo /)]);
});

/** Runs `check` and `three-hosts` in a copy of the CI runner, with scripts in place of npm and the installer. */
function runThreeHosts(exitCodes: { readonly installer: number; readonly suite: number }) {
  const copy = mkdtempSync(join(tmpdir(), 'robust-ci-'));
  onTestFinished(() => rmSync(copy, { recursive: true }));
  for (const path of ['package.json', 'tools']) cpSync(join(ROOT, path), join(copy, path), { recursive: true });
  mkdirSync(join(copy, 'bin'));
  const script = (path: string, text: string) => writeFileSync(join(copy, path), `#!/bin/sh\n${text}`, { mode: 0o755 });
  script('bin/npm', `case "$*" in *three-hosts) exit ${exitCodes.suite} ;; esac`);
  script('tools/install/commands.sh', `exit ${exitCodes.installer}`);
  return spawnSync(process.execPath, ['tools/ci.ts', '--short', 'check', 'three-hosts'], {
    cwd: copy,
    env: { ...process.env, PATH: `${join(copy, 'bin')}:${process.env.PATH}` },
    encoding: 'utf8',
  });
}
