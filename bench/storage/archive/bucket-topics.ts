/**
 * `npm run bench -- bucket-topics [--repeat 5 --warm 2.5 --seconds 5 --clients A,B --topics A,B --beside BIN]`: real
 * producers with default settings write to 12 shards on `local-file`, on `s3`, and on `local-file` with
 * `archive.within`. `--beside` alternates with another server executable, and `--set PATH=VALUE` changes a setting.
 * `--profile` shows where the node's main thread spends its time.
 *
 * Rates come from the node's counters, after a warm-up. The archived topic has `within: 5s`, so a round starts every
 * 2.5 s and the measured time includes archiving. MinIO keeps its data in `--store` (`/dev/shm`), off the node's disk.
 */
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { BIN, ServerProcess } from '../../../test/support/server-process.ts';
import { startMinio } from '../../../test/support/servers/s3-server.ts';
import { median } from '../../support/closed-loop.ts';
import { machineFacts } from '../../support/machine.ts';
import { allowProfiles, printProfile } from '../../support/profile.ts';
import { selectByName } from '../../support/select.ts';
import { usageOf } from '../../support/usage.ts';
import { DEFAULT_CLIENTS, type DefaultClient } from './default-clients.ts';

const { values: flags } = parseArgs({
  options: {
    repeat: { type: 'string', default: '5' },
    warm: { type: 'string', default: '2.5' },
    seconds: { type: 'string', default: '5' },
    clients: { type: 'string' },
    topics: { type: 'string' },
    beside: { type: 'string' },
    profile: { type: 'boolean', default: false },
    store: { type: 'string', default: '/dev/shm' },
    set: { type: 'string', multiple: true, default: [] },
  },
});
const TOPICS = { 'local-file': {}, within: { archive: { to: 'lake', within: 5000 } }, s3: { engine: 'lake' } };
const START_TIMEOUT_MS = 30_000;
const CPU_USERS = ['node', 'its main thread', 'client', 'MinIO'] as const;

interface Run {
  readonly rate: number;
  readonly putsPerGb: number;
  /** Bytes archived during the run, as a fraction of the bytes written. */
  readonly archived: number;
  /** CPU seconds per GB written, in the order of `CPU_USERS`. */
  readonly cpu: readonly number[];
}

const directory = await mkdtemp(join(tmpdir(), 'robust-bench-bucket-topics-'));
const store = await mkdtemp(join(flags.store, 'robust-bench-minio-'));
console.log(await machineFacts(directory));
// by default, MinIO keeps deleted objects for five minutes
process.env.MINIO_API_DELETE_CLEANUP_INTERVAL = '10s';
const minio = await startMinio({ dir: store });
if (flags.profile) allowProfiles();
const servers = [BIN, ...(flags.beside === undefined ? [] : [flags.beside])].map(startServer);
try {
  await Promise.all(servers.map((server) => server.ready()));
  for (const [name, client] of selectByName(DEFAULT_CLIENTS, flags.clients)) await compare(name, client);
} finally {
  for (const server of servers) await server.kill();
  await minio.stop();
  for (const path of [directory, store]) await rm(path, { recursive: true, force: true });
}

function startServer(bin: string, index: number): ServerProcess {
  const { endpoint, region, accessKeyId, secretAccessKey } = minio;
  const lake = {
    use: 's3',
    bucket: `bench-${index}`,
    createBucket: true,
    endpoint,
    region,
    accessKeyId,
    secretAccessKey,
  };
  const sets = [...Object.entries(lake).map(([name, value]) => `engines.lake.${name}=${value}`), ...flags.set];
  return new ServerProcess({ bin, data: join(directory, `${index}`), sets });
}

async function compare(name: string, client: DefaultClient): Promise<void> {
  const results = new Map<string, Run[]>();
  // on a disk, the large messages would run out during the warm-up
  const topics = selectByName(TOPICS, flags.topics).filter(([kind]) => name !== 'mqtt-large' || kind === 's3');
  for (let round = 0; round < Number(flags.repeat); round++)
    for (const [kind, settings] of topics)
      for (const [index, server] of servers.entries()) {
        const topic = `${name}-${kind}-${round}`;
        const label = `${name} on ${kind}${index > 0 ? ' (beside)' : ''}`;
        await admin(server, 'POST', '/api/v1/topics', { name: topic, settings: { shards: 12, ...settings } });
        results.set(label, [...(results.get(label) ?? []), await measure(server, client, topic)]);
        // its remaining archiving must not slow down the next run
        await admin(server, 'DELETE', `/api/v1/topics/${topic}`);
      }
  for (const [label, runs] of results) {
    const rates = runs.map(({ rate }) => Number(rate.toFixed(1)));
    const puts = median(runs.map(({ putsPerGb }) => putsPerGb)).toFixed(0);
    const archived = median(runs.map((run) => run.archived)).toFixed(2);
    console.log(
      `${label.padEnd(40)}${median(rates)} ${client.unit} (${rates.join(', ')}); ${puts} PUTs/GB; archived ${archived}`,
    );
    const cpu = CPU_USERS.map((user, at) => `${user} ${median(runs.map((run) => run.cpu[at] ?? 0)).toFixed(2)}`);
    console.log(`  CPU seconds per GB written: ${cpu.join(', ')}`);
  }
}

async function measure(server: ServerProcess, client: DefaultClient, topic: string): Promise<Run> {
  const idle = await counters(server);
  const child = client.start(server.ports, topic);
  const exited = once(child, 'exit');
  try {
    while ((await counters(server)).records < idle.records + 10) {
      if (performance.now() - idle.at > START_TIMEOUT_MS) throw new Error(`nothing reached ${topic}\n${server.log}`);
      await sleep(100);
    }
    await sleep(Math.min(Number(flags.warm), client.maxWarmSeconds ?? Number.POSITIVE_INFINITY) * 1000);
    const from = await counters(server);
    if (child.exitCode !== null) throw new Error(`the producer of ${topic} ended during the warm-up: lower --warm`);
    const cpuBefore = cpuSeconds(server, child);
    const wait = () => Promise.race([exited, sleep(Number(flags.seconds) * 1000)]);
    await (flags.profile ? printProfile([server.pid], wait) : wait());
    const to = await counters(server);
    const records = to.records - from.records;
    const bytes = records * client.valueBytes;
    return {
      rate: (client.unit === 'MB/s' ? bytes / 1e6 : records) / ((to.at - from.at) / 1000),
      putsPerGb: (to.puts - from.puts) / (bytes / 1e9),
      archived: (to.movedBytes - from.movedBytes) / (to.bytes - from.bytes),
      cpu: cpuSeconds(server, child).map((seconds, at) => (seconds - (cpuBefore[at] ?? 0)) / (bytes / 1e9)),
    };
  } finally {
    child.kill('SIGKILL');
    await exited;
  }
}

function cpuSeconds(server: ServerProcess, { pid, exitCode }: ChildProcess): number[] {
  const node = usageOf(server.pid);
  const client = pid === undefined || exitCode !== null ? Number.NaN : usageOf(pid).seconds;
  return [node.seconds, node.mainThreadSeconds, client, usageOf(minio.pid).seconds];
}

async function counters(
  server: ServerProcess,
): Promise<Record<'at' | 'records' | 'bytes' | 'puts' | 'movedBytes', number>> {
  const lines = (await admin(server, 'GET', '/metrics')).split('\n');
  const sum = (pattern: RegExp) =>
    lines.filter((line) => pattern.test(line)).reduce((total, line) => total + Number(line.split(' ').at(-1)), 0);
  return {
    at: performance.now(),
    records: sum(/^robust_append_records_total/),
    bytes: sum(/^robust_append_bytes_total/),
    puts: sum(/^robust_objects_requests_total.*"put"/i),
    movedBytes: sum(/^robust_moved_bytes_total/),
  };
}

async function admin({ ports }: ServerProcess, method: string, path: string, body?: object): Promise<string> {
  const content = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:${ports.admin}${path}`, { method, ...content });
  if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
  return response.text();
}
