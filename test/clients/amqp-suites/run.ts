/**
 * `npm test -- amqp-suites [--only REGEXP]` runs the integration tests of Go AMQP clients against our node. Each test
 * must pass or be listed in suites.ts with a reason; a listed test that passes also fails the run. `AMQP=rabbitmq` runs
 * them against RabbitMQ instead, and compares with the results that suites.ts records for it.
 */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { IS_RABBITMQ, startBroker } from '../amqp-clients/broker.ts';
import { SUITES, type Suite } from './suites.ts';

interface TestResult {
  readonly outcome: string;
  readonly seconds: string;
  readonly output: string;
}

const { values: flags } = parseArgs({ options: { only: { type: 'string', default: '' } } });
const BUILD_DIR = join(import.meta.dirname, '../../../.cache/amqp-suites');
const TEST_TIMEOUT = '3m';
/** More failures than this cannot be blamed on a busy machine, so they are not retried. */
const MAX_FAILURES_TO_RETRY = 10;
/** The number of output lines shown for an unexpected failure. */
const SHOWN_LINES = 12;

const broker = await startBroker();
const counts = { passed: 0, failed: 0, excepted: 0 };
try {
  for (const suite of SUITES) if (!(IS_RABBITMQ && suite.isForNodeOnly)) await runSuite(suite);
} finally {
  await broker.stop();
}
if (counts.excepted > 0) console.log(`${counts.excepted} expected failures, listed in suites.ts`);
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exit(counts.failed === 0 && counts.passed > 0 ? 0 : 1);

async function runSuite(suite: Suite): Promise<void> {
  const all = (await readFile(join(BUILD_DIR, `${suite.name}.names`), 'utf8')).trim().split('\n');
  const runs = await runTests(
    suite,
    all.filter((name) => new RegExp(flags.only).test(`${suite.name} ${name}`)),
  );
  // some tests allow the broker only a fraction of a second, and some share a queue name, so failures get two more
  // attempts in isolation
  for (let attempt = 0; attempt < 2; attempt++) {
    const failed = [...runs].filter(([name, { outcome }]) => outcome !== 'PASS' && shouldPass(suite, name));
    for (const [name] of failed.length <= MAX_FAILURES_TO_RETRY ? failed : []) {
      console.log(`retrying in isolation: ${suite.name} ${name}`);
      runs.set(name, await runTest(suite, name));
    }
  }
  for (const [name, { outcome, seconds, output }] of runs) {
    console.log(`${outcome}  ${suite.name} ${name} (${seconds} s)`);
    const isAsExpected = (outcome === 'PASS') === shouldPass(suite, name);
    counts[isAsExpected ? (outcome === 'PASS' ? 'passed' : 'excepted') : 'failed']++;
    if (isAsExpected) continue;
    if (outcome === 'PASS')
      console.log(`  the test passes: remove it from the exceptions in suites.ts (${suite.exceptions[name]?.reason})`);
    else console.log(output.split('\n').slice(0, SHOWN_LINES).join('\n'));
  }
}

async function runTests(suite: Suite, names: readonly string[]): Promise<Map<string, TestResult>> {
  const runs = new Map<string, TestResult>();
  // the long tests are at the end of the list, so start with them
  const next = names
    .filter((name) => !suite.last?.includes(name))
    .toReversed()
    .values();
  const work = async (): Promise<void> => {
    for (const name of next) runs.set(name, await runTest(suite, name));
  };
  await Promise.all(Array.from({ length: suite.concurrency }, work));
  for (const name of names) if (!runs.has(name)) runs.set(name, await runTest(suite, name));
  return runs;
}

/** Runs a test in its own process, so that a panic or hang affects no other. */
function runTest(suite: Suite, name: string): Promise<TestResult> {
  const words = ['-test.v', `-test.timeout=${TEST_TIMEOUT}`, `-test.run=^${name}$`];
  const env = { ...process.env, ...suite.env(broker) };
  return new Promise((resolve) =>
    execFile(join(BUILD_DIR, suite.name), words, { cwd: BUILD_DIR, env, maxBuffer: 2 ** 26 }, (_, out, errors) => {
      const [, outcome = 'did not finish', seconds = '?'] = /^--- (PASS|FAIL|SKIP): \w+ \(([\d.]+)s/m.exec(out) ?? [];
      resolve({ outcome, seconds, output: out + errors });
    }),
  );
}

function shouldPass({ exceptions }: Suite, name: string): boolean {
  const exception = exceptions[name];
  return exception === undefined || (IS_RABBITMQ && exception.rabbitmq === 'passes');
}
