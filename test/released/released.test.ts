import { execFile } from 'node:child_process';
import { existsSync, globSync, readdirSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { connectAsync } from 'mqtt';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { freePort } from '../support/free-port.ts';
import { ServerProcess } from '../support/server-process.ts';

const run = promisify(execFile);
/** Preserves raw bytes, because a header may contain any byte. */
const RAW_OUTPUT = { encoding: 'latin1', maxBuffer: 1 << 30 } as const;

const releases = readdirSync(import.meta.dirname, { withFileTypes: true })
  .filter((entry) => entry.isDirectory())
  .map(({ name }) => name);
const releasesWith = (file: string) => releases.filter((name) => existsSync(join(import.meta.dirname, name, file)));

let work: string;
let server: ServerProcess | undefined;

beforeEach(async () => {
  work = await mkdtemp(join(tmpdir(), 'robust-released-'));
});

afterEach(async () => {
  await server?.kill();
  await rm(work, { recursive: true });
});

async function start(
  config: string | undefined,
  sets: readonly string[] = [],
  flags: readonly string[] = [],
): Promise<ServerProcess> {
  server = new ServerProcess({ data: join(work, 'data'), sets, flags, ...(config === undefined ? {} : { config }) });
  await server.ready();
  return server;
}

/** The output of kcat for a partition, one line per record. */
async function readPartition({ ports }: ServerProcess, topic: string, partition: string): Promise<string[]> {
  const words = ['-C', '-q', '-e', '-o', 'beginning', '-f', '%t %p %o %T %K %k %S %s %h\n'];
  const at = ['-b', `127.0.0.1:${ports.kafka}`, '-t', topic, '-p', partition];
  const { stdout } = await run('kcat', [...at, ...words], RAW_OUTPUT);
  return stdout.split('\n').slice(0, -1);
}

/** The newest record of each key. Older ones may have been compacted away. */
function newest(lines: readonly string[]): string[] {
  return [...new Map(lines.map((line) => [line.split(' ')[5], line])).values()].sort();
}

const uses = [
  { as: 'by a standalone node', flags: [] },
  { as: 'by the first node of a cluster', flags: ['--cluster', 'init'] },
];
const cases = releasesWith('data.tar.xz').flatMap((release) => uses.map((use) => ({ release, ...use })));

test.each(cases)(
  'data stored by $release is opened $as, and every record is served unchanged',
  async ({ release, flags }) => {
    const folder = join(import.meta.dirname, release);
    await run('tar', ['xf', join(folder, 'data.tar.xz'), '-C', work]);
    const { stdout } = await run('xz', ['-dc', join(folder, 'expected.txt.xz')], RAW_OUTPUT);
    const expected = Map.groupBy(stdout.split('\n').slice(0, -1), (line) => line.split(' ', 2).join(' '));
    expect(expected.size).toBeGreaterThan(0);
    const node = await start(join(folder, 'robust.yaml'), [`meta.port=${await freePort()}`], flags);
    for (const [place, lines] of expected) {
      const [topic = '', partition = ''] = place.split(' ');
      const got = await readPartition(node, topic, partition);
      if (topic === 'table') expect(newest(got)).toEqual(newest(lines));
      else expect(got).toEqual(lines);
    }
  },
);

const engines = globSync('*/engine*', { cwd: import.meta.dirname }).sort();

test.each(engines)('the released %s preserves a topic across kill -9', async (engine) => {
  const use = join(import.meta.dirname, engine, 'src/index.ts');
  const sets = [`engines.old.use=${use}`, 'defaults.engine=old'];
  if (engine.endsWith('object-store')) sets.push(`engines.old.dir=${join(work, 'objects')}`);
  if (engine.endsWith('shared-key-value')) sets.push(`engines.old.folder=${join(work, 'pairs')}`);
  const first = await start(undefined, sets);
  const client = await connectAsync(`mqtt://127.0.0.1:${first.ports.mqtt}`, { reconnectPeriod: 0 });
  const names = ['1', '2', '3', '4', '5'];
  for (const name of names) await client.publishAsync(`old/${name}`, `message ${name}`, { qos: 1 });
  await first.kill();
  const got = await readPartition(await start(undefined, sets), 'mqtt', '0');
  const read = got.map((line) => line.split(' ').slice(5, 9).join(' '));
  expect(read).toEqual(names.map((name) => `old/${name} 9 message ${name}`));
});
