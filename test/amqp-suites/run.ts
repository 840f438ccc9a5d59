/**
 * `npm test -- amqp-suites [--only REGEXP]`: the integration tests of AMQP clients for Go against a node of ours. Each
 * passes, or stands in suites.ts with the reason; one that stands there and passes fails the run, too. `AMQP=rabbitmq`
 * asks that broker instead, and compares with what suites.ts says of it.
 */
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { IS_RABBITMQ, startBroker } from '../amqp-clients/broker.ts';
import { SUITES, type Suite } from './suites.ts';

interface Run {
  readonly outcome: string;
  readonly seconds: string;
  readonly output: string;
}

const { values: flags } = parseArgs({ options: { only: { type: 'string', default: '' } } });
const BUILT = join(import.meta.dirname, '../../.cache/amqp-suites');
const LIMIT = '3m';
/** More failures than these are no matter of a busy machine. */
const MOST_AGAIN = 10;
/** Of what a test printed, when it should have passed. */
const SHOWN_LINES = 12;

const broker = await startBroker();
const counts = { passed: 0, failed: 0, excepted: 0 };
try {
  for (const suite of SUITES) if (!(IS_RABBITMQ && suite.isForNodeOnly)) await judge(suite);
} finally {
  await broker.stop();
}
if (counts.excepted > 0) console.log(`${counts.excepted} do not pass, as suites.ts says`);
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exit(counts.failed === 0 && counts.passed > 0 ? 0 : 1);

async function judge(suite: Suite): Promise<void> {
  const all = (await readFile(join(BUILT, `${suite.name}.names`), 'utf8')).trim().split('\n');
  const runs = await playAll(
    suite,
    all.filter((name) => new RegExp(flags.only).test(`${suite.name} ${name}`)),
  );
  // some give the broker a fraction of a second, and some use a queue of the same name: those get two more tries, alone
  for (let again = 0; again < 2; again++) {
    const failed = [...runs].filter(([name, { outcome }]) => outcome !== 'PASS' && shouldPass(suite, name));
    for (const [name] of failed.length <= MOST_AGAIN ? failed : []) {
      console.log(`once more, alone: ${suite.name} ${name}`);
      runs.set(name, await play(suite, name));
    }
  }
  for (const [name, { outcome, seconds, output }] of runs) {
    console.log(`${outcome}  ${suite.name} ${name} (${seconds} s)`);
    const isAsExpected = (outcome === 'PASS') === shouldPass(suite, name);
    counts[isAsExpected ? (outcome === 'PASS' ? 'passed' : 'excepted') : 'failed']++;
    if (isAsExpected) continue;
    if (outcome === 'PASS') console.log(`  it passes: take it off the exceptions (${suite.exceptions[name]?.reason})`);
    else console.log(output.split('\n').slice(0, SHOWN_LINES).join('\n'));
  }
}

async function playAll(suite: Suite, names: readonly string[]): Promise<Map<string, Run>> {
  const runs = new Map<string, Run>();
  // the long ones are the last
  const next = names
    .filter((name) => !suite.last?.includes(name))
    .toReversed()
    .values();
  const work = async (): Promise<void> => {
    for (const name of next) runs.set(name, await play(suite, name));
  };
  await Promise.all(Array.from({ length: suite.atOnce }, work));
  for (const name of names) if (!runs.has(name)) runs.set(name, await play(suite, name));
  return runs;
}

/** In a process of its own, so that one that panics or hangs ends no other. */
function play(suite: Suite, name: string): Promise<Run> {
  const words = ['-test.v', `-test.timeout=${LIMIT}`, `-test.run=^${name}$`];
  const env = { ...process.env, ...suite.env(broker) };
  return new Promise((resolve) =>
    execFile(join(BUILT, suite.name), words, { cwd: BUILT, env, maxBuffer: 2 ** 26 }, (_, out, errors) => {
      const [, outcome = 'no end', seconds = '?'] = /^--- (PASS|FAIL|SKIP): \w+ \(([\d.]+)s/m.exec(out) ?? [];
      resolve({ outcome, seconds, output: out + errors });
    }),
  );
}

function shouldPass({ exceptions }: Suite, name: string): boolean {
  const exception = exceptions[name];
  return exception === undefined || (IS_RABBITMQ && exception.rabbitmq === 'passes');
}
