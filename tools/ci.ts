/**
 * `npm run test:all -- [--jobs N] [SUITE...]` runs every suite, or those named, with a new seed. With `--short`, as in
 * `.ci/run`, it runs CI's selection with the default seed. The last line is `N passed, N failed`.
 */
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { ALL, CI, FIRST, type Step } from './suites/plans.ts';
import { installStep, LOGS, runStep, type StepResult } from './suites/run-step.ts';
import { schedule } from './suites/schedule.ts';

/** Lines of output shown for each failed step. */
const SHOWN_LINES = 80;

const { values: flags, positionals: names } = parseArgs({
  options: { short: { type: 'boolean', default: false }, jobs: { type: 'string', default: '2' } },
  allowPositionals: true,
});
const plan = [FIRST, ...(flags.short ? CI : ALL)];
const unknown = names.find((name) => !plan.some(({ suite }) => suite === name));
if (unknown !== undefined)
  usage(`There is no suite "${unknown}". Choose from: ${plan.map(({ suite }) => suite).join(' ')}`);
if (!/^[1-9]\d?$/.test(flags.jobs)) usage('--jobs takes a number from 1 to 99.');
// exiting kills the running steps
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

if (!flags.short) {
  process.env.ROBUSTMQ_SEED ||= String(randomInt(2 ** 31));
  console.log(`Replay with ROBUSTMQ_SEED=${process.env.ROBUSTMQ_SEED}`);
}
console.log(`The output of each suite is in ${LOGS}/`);
const steps = plan.filter(({ suite }) => names.length === 0 || names.includes(suite));
const results: StepResult[] = [];
await schedule(steps, Number(flags.jobs), { install: installStep, run });

const failures = results.filter(({ failed }) => failed > 0);
for (const { name, output } of failures)
  console.log(`\n=== the end of ${name}'s output\n${output.trimEnd().split('\n').slice(-SHOWN_LINES).join('\n')}`);
if (failures.length > 0) console.log(`\nFailed: ${failures.map(({ name }) => name).join(', ')}`);
const total = (key: 'passed' | 'failed' | 'cpuSeconds'): number =>
  results.reduce((sum, result) => sum + result[key], 0);
const minutes = (seconds: number): string => `${(seconds / 60).toFixed(1)} minutes`;
console.log(`\nFinished in ${minutes(performance.now() / 1000)}, with ${minutes(total('cpuSeconds'))} of CPU time.`);
console.log(`${total('passed')} passed, ${total('failed')} failed`);
process.exit(failures.length === 0 && total('passed') > 0 ? 0 : 1);

async function run(step: Step): Promise<void> {
  const result = await runStep(step);
  results.push(result);
  const { name, passed, failed, seconds, cpuSeconds, note } = result;
  const counts = `${String(passed).padStart(5)} ok ${String(failed).padStart(3)} not ok`;
  const times = `${String(seconds).padStart(5)} s ${String(cpuSeconds).padStart(5)} s CPU`;
  console.log(`${name.padEnd(18)}${counts} ${times}  ${note}`.trimEnd());
}

function usage(message: string): never {
  console.error(message);
  process.exit(2);
}
