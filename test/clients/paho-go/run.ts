/**
 * `npm test -- paho-go [--mosquitto]` runs the functional tests of Eclipse Paho's MQTT client for Go against our node.
 * Each test must pass or be listed in exceptions.ts with the reason; a listed test that passes also fails the run.
 * `--mosquitto` runs them against that broker instead, and compares with the results recorded in exceptions.ts.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../support/server-process.ts';
import { startMosquitto } from '../../support/servers/mosquitto.ts';
import { EXCEPTIONS } from './exceptions.ts';

interface Run {
  readonly outcomes: ReadonlyMap<string, string>;
  readonly output: string;
}

const { values: flags } = parseArgs({ options: { mosquitto: { type: 'boolean', default: false } } });
const BUILD_DIR = join(import.meta.dirname, '../../../.cache/paho-go');
/** Time limit for all tests together. They take 40 s on an idle machine. */
const TIMEOUT = '6m';
/** How many lines of output to show for an unexpected failure. */
const SHOWN_LINES = 20;

const directory = await mkdtemp(join(tmpdir(), 'robust-paho-go-'));
const { port, stop } = await (flags.mosquitto ? startMosquitto() : startOurs());
const names = (await readFile(join(BUILD_DIR, 'names'), 'utf8')).trim().split('\n');
const { outcomes } = await runTests(names);
const unexpected: string[] = [];
for (const name of names) {
  let outcome = outcomes.get(name);
  let output = '';
  // some tests allow the broker only one second, which a busy machine may miss, so retry a failed test on its own
  if (outcome !== 'PASS' && outcome !== 'SKIP' && shouldPass(name)) {
    const again = await runTests([name]);
    outcome = again.outcomes.get(name);
    output = again.output;
  }
  console.log(`${outcome ?? 'unfinished'}  ${name}`);
  if (outcome === 'SKIP' || (outcome === 'PASS') === shouldPass(name)) continue;
  unexpected.push(name);
  if (outcome === 'PASS') console.log(`  passes now: remove it from exceptions.ts (${EXCEPTIONS[name]?.reason})`);
  else console.log(output.split('\n').slice(0, SHOWN_LINES).join('\n'));
}
await stop();
await rm(directory, { recursive: true, maxRetries: 3 });
const left = names.filter((name) => outcomes.get(name) === 'SKIP' || !shouldPass(name)).length;
if (left > 0) console.log(`${left} skipped, or expected to fail according to exceptions.ts`);
console.log(`${names.length - left - unexpected.filter(shouldPass).length} passed, ${unexpected.length} failed`);
process.exit(unexpected.length === 0 ? 0 : 1);

function shouldPass(name: string): boolean {
  const exception = EXCEPTIONS[name];
  return exception === undefined || (flags.mosquitto && exception.mosquitto === 'passes');
}

async function startOurs(): Promise<{ readonly port: number; stop(): Promise<unknown> }> {
  const server = new ServerProcess({ data: directory });
  await server.ready();
  return { port: server.ports.mqtt, stop: () => server.stop() };
}

async function runTests(tests: readonly string[]): Promise<Run> {
  const args = ['-test.v', `-test.timeout=${TIMEOUT}`, `-test.run=^(${tests.join('|')})$`];
  // the tests append `:1883` to the address; the slash turns that into the URL's path, which is ignored
  const env = { ...process.env, TEST_FVT_ADDR: `127.0.0.1:${port}/` };
  const child = spawn(join(BUILD_DIR, 'tests'), args, { cwd: directory, env, stdio: ['ignore', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text;
  });
  await once(child, 'close');
  const ends = output.matchAll(/^\s*--- (PASS|FAIL|SKIP): (\w+) /gm);
  return { outcomes: new Map([...ends].map(([, outcome = '', name = '']) => [name, outcome])), output };
}
