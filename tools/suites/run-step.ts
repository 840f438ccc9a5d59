/** Runs one step of a plan: installs what it needs, runs it under its time limit, and keeps its output in files. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, open, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { installCommand } from '../install/install.ts';
import { filesOf, ROOT } from './inputs.ts';
import { SUITES } from './parts.ts';
import { nameOf, type Step } from './plans.ts';
import { noteOn, type Tally, TIMED_OUT, tally } from './tally.ts';

export interface StepResult extends Tally {
  readonly name: string;
  readonly seconds: number;
  /** The CPU time of all processes that the step started and waited for. */
  readonly cpuSeconds: number;
  readonly fileTimes: readonly (readonly [file: string, seconds: readonly [wall: number, cpu: number]])[];
  /** The deadline came before the step's end, so it has neither passed nor failed. */
  readonly isStopped: boolean;
  readonly note: string;
  readonly output: string;
}

export const LOGS = '.cache/logs';

const INSTALL_MINUTES = 40;
const CLEAN_UP_MS = 3000;
/** In place of an exit code. */
const STOPPED = -1;
/** A bash script that runs a command, and writes its CPU time to the file `$0`. */
const TIMED = '"$@"; code=$?; times >"$0"; exit $code';

/** The process groups of running steps. */
const groups = new Set<number>();
/** The exit code of each step's installers. */
const installs = new Map<Step, Promise<number>>();

let isInterrupted = false;

process.on('exit', () => {
  for (const group of groups) signalGroup(group, 'SIGKILL');
});

/** Ends the running steps before the process exits. They report no result. */
export async function interrupt(): Promise<void> {
  isInterrupted = true;
  await Promise.all([...groups].map(endGroup));
}

/** Installers share caches, so they run one at a time. If one fails, {@link runStep} reports the step as failed. */
export async function installStep(step: Step, deadlineMs: number): Promise<number> {
  const needs = step.needs ?? SUITES[step.suite].needs ?? [];
  if (needs.length === 0) return 0;
  const install = async (): Promise<number> => {
    const log = await freshFile(step, 'install.log');
    let exitCode = 0;
    for (const need of needs) exitCode ||= await execute(installCommand(need), log, INSTALL_MINUTES, deadlineMs);
    return exitCode;
  };
  const installed = installs.get(step) ?? Promise.all(installs.values()).then(install);
  installs.set(step, installed);
  return await installed;
}

/** @param deadlineMs counted from the start of this process */
export async function runStep(step: Step, deadlineMs: number): Promise<StepResult> {
  const installCode = await installStep(step, deadlineMs);
  const log = await freshFile(step, 'log');
  const reportFile = await freshFile(step, 'json');
  const timesFile = await freshFile(step, 'times');
  const fileTimesFile = await freshFile(step, 'file-times');
  const reporters = SUITES[step.suite].run.includes('vitest run')
    ? ['--reporter=default', '--reporter=json', `--outputFile.json=${reportFile}`]
    : [];
  const command = ['npm', 'test', '--silent', '--', step.suite, ...filesOf(step), ...(step.flags ?? []), ...reporters];
  const env = { ...step.env, ROBUST_TEST_INSTALLED: step.suite, ROBUST_TEST_TIMES: fileTimesFile };
  const began = performance.now();
  const exitCode =
    installCode || (await execute(['bash', '-c', TIMED, timesFile, ...command], log, step.minutes, deadlineMs, env));

  const seconds = Math.round((performance.now() - began) / 1000);
  const isStopped = exitCode === STOPPED;
  const output = await textOf(installCode === 0 ? log : fileOf(step, 'install.log'));
  const report = isStopped ? '' : await textOf(reportFile);
  const cpuSeconds = sumOfTimes(await textOf(timesFile));
  const fileTimes = ((await textOf(fileTimesFile)).match(/.+\n/g) ?? []).map((line) => JSON.parse(line));
  const counts = tally({
    exitCode,
    output,
    report: report === '' ? undefined : JSON.parse(report),
    maySkip: step.maySkip,
  });
  return { name: nameOf(step), seconds, cpuSeconds, fileTimes, isStopped, output, note: noteOn(exitCode), ...counts };
}

async function textOf(file: string): Promise<string> {
  return existsSync(file) ? await readFile(file, 'utf8') : '';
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

async function execute(
  [command, ...words]: readonly string[],
  log: string,
  minutes: number,
  deadlineMs: number,
  env: Step['env'] = {},
): Promise<number> {
  const remainingMs = Math.ceil(deadlineMs - performance.now());
  if (remainingMs <= 0) return STOPPED;
  const limitMs = Math.min(minutes * 60_000, remainingMs);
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
  const exitCode = await once(child, 'exit', { signal: AbortSignal.timeout(limitMs) }).then(
    ([code]) => code ?? 1,
    () => (limitMs === remainingMs ? STOPPED : TIMED_OUT),
  );
  // also ends any servers that a failed suite left running
  await endGroup(group);
  return isInterrupted ? await new Promise(() => {}) : exitCode;
}

/** Adds up the whole seconds in the output of bash's `times`, such as `1m2.345s 0m6.789s`. */
function sumOfTimes(text: string): number {
  return [...text.matchAll(/(\d+)m(\d+)/g)].reduce((sum, [, min, s]) => sum + 60 * Number(min) + Number(s), 0);
}

/** SIGTERM comes first, so that suites can remove their files and network namespaces. */
async function endGroup(group: number): Promise<void> {
  const until = performance.now() + CLEAN_UP_MS;
  signalGroup(group, 'SIGTERM');
  while (signalGroup(group, 0) && performance.now() < until) await sleep(50);
  signalGroup(group, 'SIGKILL');
  groups.delete(group);
}

/** @returns false if the group has no processes left */
function signalGroup(group: number, signal: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(-group, signal);
  } catch {
    return false;
  }
}
