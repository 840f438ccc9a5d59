/** Runs one step of a plan: installs what it needs, runs it under its time limit, and keeps its output in files. */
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
  /** The CPU time of all processes that the step started and waited for. */
  readonly cpuSeconds: number;
  readonly note: string;
  readonly output: string;
}

export const LOGS = '.cache/logs';

const ROOT = join(import.meta.dirname, '../..');
const INSTALL_MINUTES = 40;
/** A bash script that runs a command, and writes its CPU time to the file `$0`. */
const TIMED = '"$@"; code=$?; times >"$0"; exit $code';

/** The process groups of running steps. */
const groups = new Set<number>();
const failedInstalls = new Map<Step, number>();

process.on('exit', () => groups.forEach(killGroup));

/** If an installer fails, {@link runStep} reports the step as failed. */
export async function installStep(step: Step): Promise<void> {
  const log = await freshFile(step, 'install.log');
  let exitCode = 0;
  for (const need of SUITES[step.suite].needs ?? [])
    exitCode ||= await execute(installCommand(need), log, INSTALL_MINUTES);
  if (exitCode !== 0) failedInstalls.set(step, exitCode);
}

export async function runStep(step: Step): Promise<StepResult> {
  const log = await freshFile(step, 'log');
  const reportFile = await freshFile(step, 'json');
  const timesFile = await freshFile(step, 'times');
  const reporters = SUITES[step.suite].run.includes('vitest run')
    ? ['--reporter=default', '--reporter=json', `--outputFile.json=${reportFile}`]
    : [];
  const command = ['npm', 'test', '--silent', '--', step.suite, ...(step.flags ?? []), ...reporters];
  const began = performance.now();
  const exitCode =
    failedInstalls.get(step) ??
    (await execute(['bash', '-c', TIMED, timesFile, ...command], log, step.minutes, step.env));

  const seconds = Math.round((performance.now() - began) / 1000);
  const output = await readFile(failedInstalls.has(step) ? fileOf(step, 'install.log') : log, 'utf8');
  const report = existsSync(reportFile) ? JSON.parse(await readFile(reportFile, 'utf8')) : undefined;
  const cpuSeconds = existsSync(timesFile) ? sumOfTimes(await readFile(timesFile, 'utf8')) : 0;
  const counts = tally({ exitCode, output, report, maySkip: step.maySkip });
  return { name: nameOf(step), seconds, cpuSeconds, output, note: noteOn(exitCode), ...counts };
}

async function freshFile(step: Step, extension: string): Promise<string> {
  const file = fileOf(step, extension);
  await mkdir(join(ROOT, LOGS), { recursive: true });
  await rm(file, { force: true });
  return file;
}

function fileOf(step: Step, extension: string): string {
  return join(ROOT, LOGS, `${nameOf(step)}.${extension}`);
}

function nameOf({ label, suite }: Step): string {
  return label ?? suite;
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

/** Adds up the whole seconds in the output of bash's `times`, such as `1m2.345s 0m6.789s`. */
function sumOfTimes(text: string): number {
  return [...text.matchAll(/(\d+)m(\d+)/g)].reduce((sum, [, min, s]) => sum + 60 * Number(min) + Number(s), 0);
}

function killGroup(group: number): void {
  groups.delete(group);
  try {
    process.kill(-group, 'SIGKILL');
  } catch {
    // the group has no processes left
  }
}
