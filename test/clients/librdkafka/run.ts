/**
 * `npm test -- librdkafka [--quick | --tests 0012,0030] [--jobs 4] [--timeout-factor 3] [--logs DIRECTORY] [--apache]`
 * runs all of librdkafka's tests that need a broker against our node. Each test must pass or be listed in exceptions.ts
 * with a reason; a listed test that passes also fails the run. `--apache` runs them against a real Apache Kafka
 * instead, and compares with the results that exceptions.ts records for it. `--group-protocol consumer`
 * makes the tests' consumers use the protocol of KIP-848.
 */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SETUPS, type Setup, setupOf, startApache, startOurs } from './brokers.ts';
import { makeCommandLine } from './command-line.ts';
import { EXCEPTIONS } from './exceptions.ts';
import { QUICK } from './quick.ts';
import { type Cluster, type TestResult, TestRunner } from './test-runner.ts';

const { values: flags } = parseArgs({
  options: {
    quick: { type: 'boolean', default: false },
    tests: { type: 'string' },
    jobs: { type: 'string', default: '4' },
    'timeout-factor': { type: 'string', default: '3' },
    logs: { type: 'string' },
    'group-protocol': { type: 'string', default: 'classic' },
    apache: { type: 'boolean', default: false },
  },
});
/** The number of output lines shown for an unexpected failure. */
const SHOWN_LINES = 40;

const directory = await mkdtemp(join(tmpdir(), 'robust-librdkafka-'));
if (flags.logs !== undefined) await mkdir(flags.logs, { recursive: true });
const runner = await TestRunner.open(directory);
const commandLine = await makeCommandLine(join(directory, 'kafka'));
const results: TestResult[] = [];
try {
  const numbers = flags.tests?.split(',') ?? (flags.quick ? Object.values(QUICK).flat() : runner.numbers);
  for (const setup of SETUPS) {
    // Apache Kafka is only started as a single broker
    if (flags.apache && setup === 'three nodes') continue;
    const own = numbers.filter((number) => setupOf(number) === setup);
    await runInTheirScenario(own, setup);
  }
} finally {
  await rm(directory, { recursive: true, force: true, maxRetries: 3 });
}

const unexpected = results.filter((result) => result.passed !== shouldPass(result.name));
for (const { name, passed, output } of unexpected) {
  const exception = EXCEPTIONS[name];
  if (passed) console.log(`\n=== ${name} passes: remove it from exceptions.ts (${exception?.reason})`);
  else console.log(`\n=== last output of ${name}\n${output.trimEnd().split('\n').slice(-SHOWN_LINES).join('\n')}`);
}
const excepted = results.filter((result) => !result.passed && !shouldPass(result.name)).length;
if (excepted > 0) console.log(`\n${excepted} expected failures, listed in exceptions.ts`);
console.log(`passed ${results.length - excepted - unexpected.length}, failed ${unexpected.length}`);
process.exit(unexpected.length === 0 && results.length > 0 ? 0 : 1);

function shouldPass(name: string): boolean {
  const exception = EXCEPTIONS[name];
  const isForOtherProtocol = (exception?.groupProtocol ?? flags['group-protocol']) !== flags['group-protocol'];
  return exception === undefined || isForOtherProtocol || (flags.apache && exception.apacheKafka !== 'fails');
}

/** Runs the tests in the `default` scenario, then runs those that skipped themselves in the `noautocreate` scenario. */
async function runInTheirScenario(numbers: readonly string[], setup: Setup): Promise<void> {
  let left = numbers;
  for (const scenario of ['default', 'noautocreate'] as const) {
    const scenarioResults = await runAll(left, scenario, setup);
    results.push(...scenarioResults.filter(({ skipped }) => !skipped));
    left = [...new Set(scenarioResults.filter(({ skipped }) => skipped).map(numberOf))];
  }
}

/**
 * A test that fails in a concurrent run may have been starved or affected by the others, so it is retried alone on its
 * own broker.
 */
async function runAll(numbers: readonly string[], scenario: Cluster['scenario'], setup: Setup): Promise<TestResult[]> {
  if (numbers.length === 0) return [];
  const first: TestResult[] = [];
  const waiting = [...numbers];
  await withCluster(scenario, setup, async (cluster) => {
    const work = async (): Promise<void> => {
      for (let number = waiting.shift(); number !== undefined; number = waiting.shift())
        first.push(...(await printResults(runner.run(number, cluster))));
    };
    await Promise.all(Array.from({ length: Number(flags.jobs) }, work));
  });
  const failed = first.filter(({ name, passed, skipped }) => !passed && !skipped && shouldPass(name));
  const retried = new Set(failed.map(numberOf));
  const second: TestResult[] = [];
  for (const number of retried)
    second.push(...(await withCluster(scenario, setup, (cluster) => printResults(runner.run(number, cluster)))));
  return [...first.filter((result) => !retried.has(numberOf(result))), ...second];
}

async function withCluster<Result>(
  scenario: Cluster['scenario'],
  setup: Setup,
  work: (cluster: Cluster) => Promise<Result>,
): Promise<Result> {
  const data = await mkdtemp(join(directory, 'data-'));
  const broker = await (flags.apache ? startApache(scenario) : startOurs(scenario, data, setup));
  const groupProtocol = flags['group-protocol'];
  const timeoutFactor = Number(flags['timeout-factor']);
  try {
    return await work({ port: broker.port, version: '4.1.1', scenario, commandLine, timeoutFactor, groupProtocol });
  } finally {
    await broker.stop();
  }
}

function numberOf({ name }: TestResult): string {
  return name.slice(0, 4);
}

async function printResults(running: Promise<TestResult[]>): Promise<TestResult[]> {
  const results = await running;
  for (const { name, passed, skipped, seconds, output } of results) {
    if (skipped) continue;
    console.log(`${passed ? 'passed' : 'FAILED'} ${seconds.toFixed(1).padStart(6)} s  ${name}`);
    if (flags.logs !== undefined) await writeFile(join(flags.logs, `${name}.log`), output);
  }
  return results;
}
