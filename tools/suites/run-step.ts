/** Runs one step of a plan: installs what it needs, runs it under its time limit, and keeps its output in a file. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, open, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { installCommand } from '../install/install.ts';
import { SUITES } from './parts.ts';
import type { Step } from './plans.ts';
import { noteOn, type Tally, TIMED_OUT, tally } from './tally.ts';

export interface StepResult extends Tally {
  readonly name: string;
  readonly seconds: number;
  readonly note: string;
  readonly output: string;
}

export const LOGS = '.cache/logs';

const ROOT = join(import.meta.dirname, '../..');
const INSTALL_MINUTES = 20;

/** The process groups of running steps. */
const groups = new Set<number>();
/** Installers share caches, so they run one at a time. */
let installing: Promise<unknown> = Promise.resolve();

process.on('exit', () => groups.forEach(killGroup));

export async function runStep(step: Step): Promise<StepResult> {
  const name = step.label ?? step.suite;
  const { needs = [], run } = SUITES[step.suite];
  const log = join(ROOT, LOGS, `${name}.log`);
  const reportFile = join(ROOT, LOGS, `${name}.json`);
  await mkdir(join(ROOT, LOGS), { recursive: true });
  for (const file of [log, reportFile]) await rm(file, { force: true });

  let exitCode = 0;
  for (const need of needs) exitCode ||= await install(need, log);
  const began = performance.now();
  const reporters = run.includes('vitest run')
    ? ['--reporter=default', '--reporter=json', `--outputFile.json=${reportFile}`]
    : [];
  const command = ['npm', 'test', '--silent', '--', step.suite, ...(step.flags ?? []), ...reporters];
  exitCode ||= await execute(command, log, step.minutes, step.env);

  const seconds = Math.round((performance.now() - began) / 1000);
  const output = await readFile(log, 'utf8');
  const report = existsSync(reportFile) ? JSON.parse(await readFile(reportFile, 'utf8')) : undefined;
  const note = noteOn(exitCode);
  return { name, seconds, output, note, ...tally({ exitCode, output, report, maySkip: step.maySkip }) };
}

function install(need: string, log: string): Promise<number> {
  const done = installing.then(() => execute(installCommand(need), log, INSTALL_MINUTES));
  installing = done;
  return done;
}

async function execute(
  [command, ...words]: readonly string[],
  log: string,
  minutes: number,
  env: Step['env'] = {},
): Promise<number> {
  await using file = await open(log, 'a');
  const child = spawn(command, words, {
    cwd: ROOT,
    env: { ...process.env, NO_COLOR: '1', ...env },
    stdio: ['ignore', file.fd, file.fd],
    detached: true,
  });
  await once(child, 'spawn');
  const group = Number(child.pid);
  groups.add(group);
  const exitCode = await once(child, 'exit', { signal: AbortSignal.timeout(minutes * 60_000) }).then(
    ([code]) => code ?? 1,
    () => TIMED_OUT,
  );
  // also kills any servers that a failed suite left running
  killGroup(group);
  return exitCode;
}

function killGroup(group: number): void {
  groups.delete(group);
  try {
    process.kill(-group, 'SIGKILL');
  } catch {
    // the group has no processes left
  }
}
