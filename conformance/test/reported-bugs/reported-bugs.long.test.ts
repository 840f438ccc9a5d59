import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { BASES, REPORTS } from './reports.ts';
import { runStore } from './score.ts';

const TIMEOUT = { timeout: 300_000 };
const NEEDS_TOOLS = /-01[789]$/;
const hasTools = spawnSync('strace', ['-f', 'prlimit', '--version']).status === 0;

test.for(BASES)('the correct store %s passes the short checks', TIMEOUT, async (base) => {
  expect(await runStore(base)).toMatchObject({ exitCode: 0, failed: [] });
});

test.for(REPORTS)('$caughtBy catches $name', TIMEOUT, async ({ name, caughtBy }) => {
  const { failed, stdout } = await runStore(name, ['--only', caughtBy]);
  const isUntested = JSON.parse(stdout).notTested.some(
    ({ ids, reason }) => ids.includes(caughtBy) && (!hasTools || reason.includes('ptrace_scope')),
  );
  expect(failed).toEqual(isUntested && NEEDS_TOOLS.test(caughtBy) ? [] : [caughtBy]);
});
