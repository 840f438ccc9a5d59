/**
 * `npm run bench -- testing [--starts 10 --kafka-starts 3 --installed FOLDER]`: how long a test waits for
 * `robustmq/testing` and for Apache Kafka. Each measurement runs in a new process, so the import and kafkajs's warm-up
 * count. It packs and installs this checkout, unless FOLDER already has `robustmq` installed.
 */
import { execFile } from 'node:child_process';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { startApacheKafka } from '../../../test/support/servers/apache-kafka.ts';
import { npmInstall } from '../../../tools/release/npm-install.ts';
import { median } from '../../support/closed-loop.ts';
import { machineFacts } from '../../support/machine.ts';

/** In milliseconds, by the name of the step. */
type Times = Readonly<Record<string, number>>;

const { values: flags } = parseArgs({
  options: {
    starts: { type: 'string', default: '10' },
    'kafka-starts': { type: 'string', default: '3' },
    installed: { type: 'string' },
  },
});
const run = promisify(execFile);
await using directory = await mkdtempDisposable(join(tmpdir(), 'robust-bench-'));
const project = resolve(flags.installed ?? (await installInto(directory.path)));
console.log(await machineFacts(directory.path));

print('RobustMQ, empty compile cache', [await runTest()]);
const ours = await Array.fromAsync({ length: Number(flags.starts) }, () => runTest());
print('RobustMQ', ours);
const theirs = await Array.fromAsync({ length: Number(flags['kafka-starts']) }, runTestOnKafka);
print('Apache Kafka', theirs);
for (const step of Object.keys(theirs[0] ?? {}))
  console.log(`Kafka / RobustMQ, ${step}: ${(median(timesOf(theirs, step)) / median(timesOf(ours, step))).toFixed(1)}`);

async function installInto(folder: string): Promise<string> {
  const cwd = join(import.meta.dirname, '../../..');
  const { stdout } = await run('npm', ['pack', '--silent', '--pack-destination', folder], { cwd });
  await writeFile(join(folder, 'package.json'), '{ "private": true }');
  npmInstall(folder, process.env, ['--ignore-scripts', `./${stdout.trim().split('\n').at(-1)}`]);
  return folder;
}

async function runTest(...address: string[]): Promise<Times> {
  const env = { ...process.env, NODE_COMPILE_CACHE: join(directory.path, 'compile-cache') };
  const program = join(import.meta.dirname, 'client.ts');
  return JSON.parse((await run(process.execPath, [program, ...address], { cwd: project, env })).stdout);
}

async function runTestOnKafka(): Promise<Times> {
  const began = performance.now();
  const kafka = await startApacheKafka({ settings: { 'num.partitions': 3 } });
  try {
    return { ready: performance.now() - began, ...(await runTest(`127.0.0.1:${kafka.port}`)) };
  } finally {
    await kafka.stop();
  }
}

function print(broker: string, runs: readonly Times[]): void {
  console.log(`${broker}: median (and maximum) of ${runs.length}`);
  for (const step of Object.keys(runs[0] ?? {})) {
    const times = timesOf(runs, step);
    console.log(`  ${step.padEnd(14)}${median(times).toFixed(0)} ms (${Math.max(...times).toFixed(0)})`);
  }
}

function timesOf(runs: readonly Times[], step: string): number[] {
  return runs.flatMap((times) => times[step] ?? []);
}
