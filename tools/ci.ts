/**
 * `npm run test:all` runs the steps that have no valid pass. With `--short`, as in `.ci/run`, it runs all of CI's steps
 * with the default seed. The last line is `N passed, N failed`. suites/options.ts has the flags.
 */
import { missingReferences } from '../test/support/reference-files.ts';
import { forgetSeed, keepSeed, lastRunOf, owedAmong, readInputs, saveRun } from './suites/history.ts';
import { tooSlowForCi } from './suites/long-in-ci.ts';
import { readOptions } from './suites/options.ts';
import { ALL, FIRST, nameOf, type Step } from './suites/plans.ts';
import { installStep, interrupt, LOGS, runStep, type StepResult } from './suites/run-step.ts';
import { expectedSeconds, schedule } from './suites/schedule.ts';
import { record, recorded } from './suites/times.ts';
import { batchesOf, isUntimed, untimedFiles } from './suites/untimed.ts';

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

const printRemaining = options.untimed ? printUntimed : printOwed;
if (options.status) process.exit(printRemaining() ? INCOMPLETE : 0);
console.log(`The output of each step is in ${LOGS}/`);
await (options.short ? runAll() : options.untimed ? runUntimed() : runOwed());

const failures = results.filter(({ failed }) => failed > 0);
for (const { name, output } of failures)
  console.log(`\n=== the end of ${name}'s output\n${output.trimEnd().split('\n').slice(-SHOWN_LINES).join('\n')}`);
if (failures.length > 0) console.log(`\nFailed: ${failures.map(({ name }) => name).join(', ')}`);
const isIncomplete = !options.short && printRemaining();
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

async function runUntimed(): Promise<void> {
  const seed = requestedSeed ?? keepSeed();
  console.log(`Replay with ROBUSTMQ_SEED=${seed}`);
  // A batch is not a step of the plan, so it has neither a row nor a stored pass.
  for (const batch of batchesOf(untimedFiles(steps))) {
    const result = await runStep(batch, deadlineMs);
    if (result.isStopped) return;
    print(result);
    if (result.failed === 0) recordFiles(result);
  }
  // The shortest come first, so that a short run measures as many as it can.
  const untimed = steps.filter((step) => step !== FIRST && isUntimed(step)).sort((a, b) => secondsOf(a) - secondsOf(b));
  const needsBuild = steps.includes(FIRST) && (untimed.length > 0 || isUntimed(FIRST));
  await schedule(needsBuild ? [FIRST, ...untimed] : untimed, jobs, async (step) => {
    const neededMs = step === FIRST || step === untimed[0] ? 0 : secondsOf(step) * 1000;
    if (performance.now() + neededMs < deadlineMs) await runAndSave(step, seed);
  });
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
  print(result);
  const { name, failed, seconds, cpuSeconds } = result;
  const isWanted = options.times || (options.untimed && recorded('all')[name] === undefined);
  if (failed > 0 || !isWanted) return;
  record(options.short ? 'ci' : 'all', { [name]: [seconds, cpuSeconds] });
  recordFiles(result);
}

/** The times of files decide what CI runs, so each change to that is printed. */
function recordFiles({ fileTimes }: StepResult): void {
  const before = tooSlowForCi(recorded('files'));
  // Only CI's own run replaces a time: `test:all` tries more random cases, which would push files out of CI.
  const rows = fileTimes.filter(([file]) => options.short || recorded('files')[file] === undefined);
  record('files', Object.fromEntries(rows));
  for (const file of tooSlowForCi(recorded('files')))
    if (!before.includes(file))
      console.log(`CI no longer runs ${file}, which is too slow. To keep it, list it in tools/suites/long-in-ci.ts.`);
}

function print(result: StepResult): void {
  results.push(result);
  const { name, passed, failed, seconds, cpuSeconds, note } = result;
  const counts = `${String(passed).padStart(5)} ok ${String(failed).padStart(3)} not ok`;
  const times = `${String(seconds).padStart(5)} s ${String(cpuSeconds).padStart(5)} s CPU`;
  console.log(`${name.padEnd(28)}${counts} ${times}  ${note}`.trimEnd());
}

/** Returns whether any step is owed. */
function printOwed(): boolean {
  const owed = owedAmong(steps, requestedSeed);
  const seconds = sum([...owed.keys()].map((step) => secondsOf(step) / (step.alone ? 1 : Math.min(jobs, owed.size))));
  console.log();
  for (const [step, why] of owed) {
    const time = isUntimed(step) && lastRunOf(step)?.outcome !== 'passed' ? 'untimed' : minutes(secondsOf(step));
    console.log(`${nameOf(step).padEnd(28)}${time.padStart(13)}  ${why}`);
  }
  console.log(`Owed: ${owed.size} of ${steps.length} steps${owed.size > 0 ? `, about ${minutes(seconds)}` : ''}.`);
  return owed.size > 0;
}

/** Returns whether anything is untimed. */
function printUntimed(): boolean {
  const [untimed, files] = [steps.filter(isUntimed).map(nameOf), untimedFiles(steps)];
  console.log(['', ...untimed, ...files].join('\n'));
  console.log(`Untimed: ${untimed.length} of ${steps.length} steps, and ${files.length} long files.`);
  return untimed.length + files.length > 0;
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
