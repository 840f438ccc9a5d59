/**
 * `npm run test:all` runs the steps that have no valid pass. With `--short`, as in `.ci/run`, it runs all of CI's steps
 * with the default seed. The last line is `N passed, N failed`. suites/options.ts has the flags.
 */
import { missingReferences } from '../test/support/reference-files.ts';
import { forgetSeed, keepSeed, lastRunOf, owedAmong, readInputs, saveRun } from './suites/history.ts';
import { readOptions } from './suites/options.ts';
import { ALL, FIRST, nameOf, type Step } from './suites/plans.ts';
import { installStep, interrupt, LOGS, runStep, type StepResult } from './suites/run-step.ts';
import { schedule } from './suites/schedule.ts';
import { expectedSeconds, recordTimes } from './suites/times.ts';

/** Lines of output shown for each failed step. */
const SHOWN_LINES = 80;
/** The exit code if nothing failed, but steps are still owed. */
const INCOMPLETE = 3;

const { steps, jobs, ...options } = readOptions();
const requestedSeed = process.env.ROBUSTMQ_SEED || undefined;
const deadlineMs = options.minutes * 60_000;
const results: StepResult[] = [];
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
  process.on(signal, () => interrupt().then(() => process.exit(INCOMPLETE)));

if (options.status) process.exit(printOwed() ? INCOMPLETE : 0);
console.log(`The output of each step is in ${LOGS}/`);
await (options.short ? runAll() : runOwed());

const failures = results.filter(({ failed }) => failed > 0);
for (const { name, output } of failures)
  console.log(`\n=== the end of ${name}'s output\n${output.trimEnd().split('\n').slice(-SHOWN_LINES).join('\n')}`);
if (failures.length > 0) console.log(`\nFailed: ${failures.map(({ name }) => name).join(', ')}`);
const isIncomplete = !options.short && printOwed();
for (const line of missingReferences()) console.log(line);
const total = (key: 'passed' | 'failed' | 'cpuSeconds'): number => sum(results.map((result) => result[key]));
console.log(`\nFinished in ${minutes(process.uptime())}, with ${minutes(total('cpuSeconds'))} of CPU time.`);
console.log(`${total('passed')} passed, ${total('failed')} failed`);
process.exit(failures.length > 0 ? 1 : isIncomplete ? INCOMPLETE : 0);

async function runAll(): Promise<void> {
  // Installers run beside the first step, which has no time limits that they could make it miss.
  const installed = Promise.all(steps.map((step) => installStep(step, deadlineMs)));
  await schedule(steps, jobs, async (step) => {
    if (step !== FIRST) await installed;
    report(await runStep(step, deadlineMs));
  });
}

async function runOwed(): Promise<void> {
  const seed = requestedSeed ?? keepSeed();
  const owed = owedAmong(steps, requestedSeed);
  const stored = steps.filter((step) => !owed.has(step)).map((step) => lastRunOf(step)?.passed ?? 0);
  console.log(`Replay with ROBUSTMQ_SEED=${seed}`);
  console.log(`Not repeated: ${stored.length} steps with ${sum(stored)} tests, which passed with the same inputs.`);

  const rank = (step: Step): number => (step === FIRST ? 0 : owed.get(step) === 'failed' ? 1 : 2);
  const queue = [...owed.keys()].sort((a, b) => rank(a) - rank(b));
  // The build always starts, because others use it. So does the shortest step: this may be a faster machine.
  const [shortest] = queue.toSorted((a, b) => secondsOf(a) - secondsOf(b));
  await schedule(queue, jobs, async (step) => {
    const neededMs = step === FIRST || step === shortest ? 0 : secondsOf(step) * 1000;
    if (performance.now() + neededMs < deadlineMs) await runAndSave(step, seed);
  });
  if (queue.length > 0 && results.length === 0)
    console.log(`No step finished within ${options.minutes} minutes. Raise --minutes.`);
  if (owedAmong([FIRST, ...ALL], requestedSeed).size === 0) forgetSeed();
}

async function runAndSave(step: Step, seedOfRun: string): Promise<void> {
  const last = lastRunOf(step);
  // a failure cannot be escaped with another seed
  const seed = last?.outcome === 'failed' ? last.seed : seedOfRun;
  if (seed !== seedOfRun) console.log(`${nameOf(step)} repeats ROBUSTMQ_SEED=${seed}, with which it failed.`);
  const hash = readInputs()(step);
  const result = await runStep({ ...step, env: { ...step.env, ROBUSTMQ_SEED: seed } }, deadlineMs);
  const { passed, failed, seconds, isStopped } = result;
  if (!isStopped) report(result);
  // A pass proves nothing about inputs that changed while the step ran.
  if (failed === 0)
    saveRun(step, { outcome: 'passed', hash: readInputs()(step) === hash ? hash : '', seed, passed, seconds });
  else {
    const outcome = isStopped && last?.outcome !== 'failed' ? 'stopped' : 'failed';
    saveRun(step, { outcome, hash, seed, passed, seconds: Math.max(secondsOf(step), seconds * (isStopped ? 1.5 : 1)) });
  }
}

function report(result: StepResult): void {
  results.push(result);
  const { name, passed, failed, seconds, cpuSeconds, note } = result;
  if (options.times && failed === 0) recordTimes(options.short ? 'ci' : 'all', result);
  const counts = `${String(passed).padStart(5)} ok ${String(failed).padStart(3)} not ok`;
  const times = `${String(seconds).padStart(5)} s ${String(cpuSeconds).padStart(5)} s CPU`;
  console.log(`${name.padEnd(28)}${counts} ${times}  ${note}`.trimEnd());
}

/** Returns whether any step is owed. */
function printOwed(): boolean {
  const owed = owedAmong(steps, requestedSeed);
  const seconds = sum([...owed.keys()].map((step) => secondsOf(step) / (step.alone ? 1 : Math.min(jobs, owed.size))));
  console.log();
  for (const [step, why] of owed)
    console.log(`${nameOf(step).padEnd(28)}${minutes(secondsOf(step)).padStart(13)}  ${why}`);
  console.log(`Owed: ${owed.size} of ${steps.length} steps${owed.size > 0 ? `, about ${minutes(seconds)}` : ''}.`);
  return owed.size > 0;
}

function secondsOf(step: Step): number {
  return lastRunOf(step)?.seconds ?? expectedSeconds(step);
}

function minutes(seconds: number): string {
  return `${(seconds / 60).toFixed(1)} minutes`;
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((all, each) => all + each, 0);
}
