/**
 * `npm test -- rabbit-hole [--only REGEXP]` runs the tests of rabbit-hole, the Go client of RabbitMQ's management API,
 * against our node. Each test must pass or be listed in exceptions.ts with the reason; a listed test that passes also
 * fails the run.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../support/server-process.ts';
import { EXCEPTIONS, NOT_RUN } from './exceptions.ts';

/** An entry of Ginkgo's JSON report. */
interface Spec {
  readonly ContainerHierarchyTexts: readonly string[] | null;
  readonly LeafNodeType: string;
  readonly LeafNodeText: string;
  readonly State: string;
  readonly Failure?: { readonly Message: string; readonly Location: { readonly LineNumber: number } };
}

const { values: flags } = parseArgs({ options: { only: { type: 'string', default: '' } } });
const TESTS = join(import.meta.dirname, '../../../.cache/rabbit-hole-suite/tests');
/** Time limit for all tests together. */
const TIMEOUT = '4m';
const SHOWN_CHARACTERS = 400;

const directory = await mkdtemp(join(tmpdir(), 'robust-rabbit-hole-'));
const server = new ServerProcess({ data: join(directory, 'data'), amqp: true });
const counts = { passed: 0, failed: 0, excepted: 0 };
try {
  await server.ready();
  await prepare();
  for (const spec of await runTests()) judge(spec);
} finally {
  await server.kill();
  await rm(directory, { recursive: true });
}
if (counts.excepted > 0) console.log(`${counts.excepted} expected failures, listed in exceptions.ts`);
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exit(counts.failed === 0 && counts.passed > 0 ? 0 : 1);

/** Creates what the suite's own script, bin/ci/before_build.sh, creates with rabbitmqctl. */
async function prepare(): Promise<void> {
  await put('v1/users/guest', { role: 'admin', password: 'guest' }, {});
  await put('users/policymaker', { tags: 'policymaker', password: 'policymaker' });
  await put('vhosts/rabbit%2Fhole', {});
  for (const target of ['%2F/guest', '%2F/policymaker', 'rabbit%2Fhole/guest'])
    await put(`permissions/${target}`, { configure: '.*', write: '.*', read: '.*' });
  await put('cluster-name', { name: 'rabbitmq@localhost' });
}

async function put(
  path: string,
  body: object,
  login: object = { authorization: `Basic ${btoa('guest:guest')}` },
): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${server.ports.admin}/api/${path}`, {
    method: 'PUT',
    headers: { ...login, 'content-type': 'application/json' },
    body: JSON.stringify(body),
  });
  if (!response.ok) throw new Error(`PUT ${path}: ${await response.text()}`);
}

async function runTests(): Promise<Spec[]> {
  const report = join(directory, 'report.json');
  const options = { seed: 1, timeout: TIMEOUT, focus: flags.only, skip: NOT_RUN.source, 'json-report': report };
  const args = Object.entries(options).map(([name, value]) => `-ginkgo.${name}=${value}`);
  const env = { ...process.env, AMQP_PORT: `${server.ports.amqp}`, MANAGEMENT_PORT: `${server.ports.admin}` };
  await once(spawn(TESTS, args, { cwd: directory, env, stdio: ['ignore', 'ignore', 'inherit'] }), 'close');
  return JSON.parse(await readFile(report, 'utf8'))[0].SpecReports;
}

function judge({ ContainerHierarchyTexts, LeafNodeType, LeafNodeText, State, Failure }: Spec): void {
  const name = [...(ContainerHierarchyTexts ?? []).slice(1), LeafNodeText].join(' ');
  if (LeafNodeType !== 'It' || NOT_RUN.test(name) || !new RegExp(flags.only).test(name)) return;
  const reason = EXCEPTIONS[name];
  const hasPassed = State === 'passed';
  console.log(`${State}  ${name}`);
  if (hasPassed === (reason === undefined)) counts[hasPassed ? 'passed' : 'excepted']++;
  else {
    counts.failed++;
    if (hasPassed) console.log(`  the test passes: remove it from exceptions.ts (${reason})`);
    else console.log(`  line ${Failure?.Location.LineNumber}: ${Failure?.Message.slice(0, SHOWN_CHARACTERS)}`);
  }
}
