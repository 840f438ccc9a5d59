/** The command line of tools/ci.ts. */
import { parseArgs } from 'node:util';
import { inputsAmong } from './inputs.ts';
import { PACKAGES } from './parts.ts';
import { ALL, CI, FIRST, nameOf, type Step } from './plans.ts';
import { shardOf } from './schedule.ts';

export interface Options {
  readonly steps: readonly Step[];
  readonly jobs: number;
  readonly minutes: number;
  readonly short: boolean;
  readonly status: boolean;
  readonly times: boolean;
  readonly untimed: boolean;
}

const USAGE = `npm run test:all -- [FLAG...] [STEP | SUITE | PACKAGE]...
  --status      show which steps are owed, and run nothing
  --minutes N   stop within N minutes; the next run continues
  --shard I/N   run part I of N
  --jobs N      run N steps at a time (default 2)
  --times       write the times of the passed steps to tools/suites/times.json
  --untimed     run only the steps and long files that have no time there, and add their times
  --short       run the steps of .ci/run, without using or storing passes`;

/** Exits if the command line is invalid. */
export function readOptions(): Options {
  try {
    return parse();
  } catch (error) {
    console.error(`${error instanceof Error ? error.message : error}\n\n${USAGE}`);
    return process.exit(2);
  }
}

function parse(): Options {
  const { values, positionals: names } = parseArgs({
    options: {
      status: { type: 'boolean', default: false },
      minutes: { type: 'string', default: 'Infinity' },
      shard: { type: 'string', default: '1/1' },
      jobs: { type: 'string', default: '2' },
      times: { type: 'boolean', default: false },
      untimed: { type: 'boolean', default: false },
      short: { type: 'boolean', default: false },
    },
    allowPositionals: true,
  });
  const minutes = Number(values.minutes);
  const [, index, count] = (/^([1-9]\d?)\/([1-9]\d?)$/.exec(values.shard) ?? []).map(Number);
  if (!(minutes > 0)) throw new Error('--minutes takes a number above 0.');
  if (!(index <= count)) throw new Error('--shard takes a part and the number of parts, up to 99, such as 2/3.');
  if (!/^[1-9]\d?$/.test(values.jobs)) throw new Error('--jobs takes a number from 1 to 99.');
  if (values.short && (values.status || Number.isFinite(minutes)))
    throw new Error('--short stores no passes, so it takes neither --status nor --minutes.');
  if (values.short && values.untimed) throw new Error('--untimed measures test:all. For CI, use --short --times.');

  const plan = [FIRST, ...(values.short ? CI : ALL)];
  const unknown = names.find((name) => !plan.some((step) => isNamed(step, name)));
  if (unknown !== undefined)
    throw new Error(`There is no step "${unknown}". Choose from: ${plan.map(nameOf).join(' ')}`);
  const named = plan.filter((step) => names.length === 0 || names.some((name) => isNamed(step, name)));
  return { ...values, minutes, jobs: Number(values.jobs), steps: shardOf(named, index, count) };
}

function isNamed(step: Step, name: string): boolean {
  if (!Object.hasOwn(PACKAGES, name)) return step.suite === name || step.label === name;
  const sources = PACKAGES[name].map((folder) => `${folder}/src/`);
  return inputsAmong(sources, step).length > 0;
}
