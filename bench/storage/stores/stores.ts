/**
 * `npm run bench -- stores [--only NAMES --partitions 4,200 --seconds 5 --megabytes 300 --profile]`: writes, follows
 * and replays a topic on each engine and tier, and then calls the bare store with the node's mean sizes of a call. The
 * names are in targets.ts. A turn ends after the seconds or the megabytes. A reader catches up on the open segments,
 * and replays them after a restart.
 */
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { ServerProcess } from '../../../test/support/server-process.ts';
import { until } from '../../../test/support/wait.ts';
import { ThinLoad } from '../../peers/bytes/thin-load.ts';
import { waitUntilIdle } from '../../support/idle.ts';
import { machineFacts } from '../../support/machine.ts';
import { allowProfiles, printProfile } from '../../support/profile.ts';
import { selectByName } from '../../support/select.ts';
import { create, leaderAt } from '../../support/systems.ts';
import { usageOf } from '../../support/usage.ts';
import { archiveAmounts } from '../archive/leaks.ts';
import { type Cost, measureBare } from './bare.ts';
import { TARGETS, type Target } from './targets.ts';

interface Turn extends Cost {
  readonly p99Ms: number;
  /** The mean size of the node's calls to the store. */
  readonly callBytes: number;
}

const { values: flags } = parseArgs({
  options: {
    only: { type: 'string' },
    partitions: { type: 'string', default: '4,200' },
    seconds: { type: 'string', default: '5' },
    megabytes: { type: 'string', default: '300' },
    profile: { type: 'boolean', default: false },
  },
});
const [seconds, maxBytes] = [Number(flags.seconds), Number(flags.megabytes) * 1e6];
/** Each has five requests in flight, of 1 MB and up to 64 partitions. */
const [PRODUCERS, REQUEST_RECORDS, MAX_WIDTH] = [8, 3200, 64];
const REPLAY_TIMEOUT = '5m';
const ARCHIVE_POLL_MS = 500;
const TIER = { segment: { ms: '2s' }, archive: { to: 'store', after: '1s', keepLocal: '1s' } };
/** The series of bytes and of calls, for each kind of engine. The first that has counted calls applies. */
const CALL_METRICS = {
  write: [
    [/^robust_objects_bytes_total.*"out"/, /^robust_objects_requests_total.*"PUT"/],
    [/^robust_engine_append_bytes_total/, /^robust_key_value_calls_total.*"batch"/],
    [/^robust_engine_append_bytes_total/, /^robust_engine_append_seconds_count/],
  ],
  read: [
    [/^robust_objects_bytes_total.*"in"/, /^robust_objects_requests_total.*"GET"/],
    [/^robust_engine_read_bytes_total/, /^robust_key_value_calls_total.*"range"/],
  ],
};
/** What the load asks of a partition in a fetch. */
const FETCH_BYTES = 2 ** 20;

if (flags.profile) allowProfiles();
await using root = await mkdtempDisposable(join(tmpdir(), 'robust-bench-'));
const load = new ThinLoad(root.path);
console.log(`${await machineFacts(root.path)}\n`);
console.log(
  '| Engine | Partitions | Work | MB/s | p99, ms | CPU s/GB | KB a call | Bare MB/s | Bare CPU s/GB | CPU ratio |',
);
console.log(`${'| --- '.repeat(10)}|`);
for (const [name, target] of selectByName(TARGETS, flags.only))
  for (const partitions of flags.partitions.split(',').map(Number)) {
    const { turns, bare } = await measure(target, partitions);
    for (const [work, turn] of Object.entries(turns))
      console.log(`| ${[name, partitions, work, ...cells(turn, bare?.[work])].join(' | ')} |`);
  }

async function measure({ start, isTier, isVolatile }: Target, partitions: number) {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await mkdtempDisposable(join(root.path, 'run-')));
  const store = await start(path, stack);
  const sets = [
    `engines.store=${JSON.stringify(store.instance)}`,
    `topics=${JSON.stringify([{ match: 'bench-*', ...(isTier ? TIER : { engine: 'store' }) }])}`,
    ...(isTier ? ['storage.maintenanceIntervalMs=500', 'storage.deleteGraceMs=1s'] : []),
  ];
  const startNode = async (): Promise<ServerProcess> => {
    const started = stack.adopt(new ServerProcess({ data: join(path, 'data'), sets }), (one) => one.kill());
    await started.ready();
    return started;
  };
  let [node, archivedBytes] = [await startNode(), 0];
  /** Counts the work that a write leaves for later: archiving, and the compaction of objects or of a database. */
  const write = async (topic: string, options: object): Promise<Turn> => {
    await create(node.ports.kafka, topic, partitions, 1);
    const width = Math.min(partitions, MAX_WIDTH);
    const requests = { producers: PRODUCERS, width, records: Math.ceil(REQUEST_RECORDS / width) };
    return await turn(
      node,
      topic,
      partitions,
      { ...requests, duration: `${seconds}s`, maxBytes, ...options },
      async (bytes) => {
        archivedBytes += bytes;
        // a tier's frequent maintenance never lets a node with many shards become idle
        await (isTier ? untilArchived(node, archivedBytes) : waitUntilIdle(node.pid));
      },
    );
  };
  await write('bench-warm-up', { readers: 1, once: true });
  const written = await write('bench-written', {});
  const followed = await write('bench-followed', { readers: 1, once: true });
  const replay = (topic: string, bytes: number, settle?: () => Promise<void>): Promise<Turn> => {
    const options = { producers: 0, readers: 1, earliest: true, once: true, maxBytes: bytes };
    return turn(node, topic, partitions, { ...options, duration: REPLAY_TIMEOUT }, settle);
  };
  const caughtUp = await replay('bench-written', written.bytes);
  if (!isVolatile) {
    await node.stop();
    node = await startNode();
  }
  // a warm-up, and a restart seals all segments, which an object engine then rewrites
  await replay('bench-followed', followed.bytes, isTier ? undefined : () => untilRewritten(node));
  const replayed = await replay('bench-written', written.bytes);
  await node.kill();
  await using bareStore = await store.bare?.();
  const sizes = { putBytes: written.callBytes, getBytes: replayed.callBytes };
  const bare: Partial<Record<string, Cost>> | undefined =
    bareStore && (await measureBare(bareStore, { ...sizes, maxBytes: written.bytes, seconds }));
  return { turns: { write: written, follow: followed, 'catch up': caughtUp, replay: replayed }, bare };
}

async function turn(
  node: ServerProcess,
  topic: string,
  partitions: number,
  options: object,
  settle?: (writtenBytes: number) => Promise<void>,
): Promise<Turn> {
  const leader = await leaderAt(node.ports.kafka, topic, partitions, partitions);
  const metricsBefore = await metricsOf(node);
  let before = 0;
  const run = async () => {
    const result = await load.run([leader], options, () => {
      before = usageOf(node.pid).seconds;
    });
    await settle?.(result.writtenBytes);
    return result;
  };
  const profiled = Promise.withResolvers<Awaited<ReturnType<typeof run>>>();
  if (flags.profile) await printProfile([node.pid], () => run().then(profiled.resolve));
  const { writtenBytes, readBytes, ...result } = await (flags.profile ? profiled.promise : run());
  const cpuSeconds = usageOf(node.pid).seconds - before;
  const metrics = await metricsOf(node);
  const added = (series: RegExp): number => sumOf(metrics, series) - sumOf(metricsBefore, series);
  const [bytes, calls] = CALL_METRICS[writtenBytes > 0 ? 'write' : 'read']
    .map((both) => both.map(added))
    .find(([, count]) => count > 0) ?? [FETCH_BYTES, 1];
  return { ...result, bytes: writtenBytes || readBytes, cpuSeconds, callBytes: Math.ceil(bytes / calls) };
}

function untilArchived({ ports }: ServerProcess, bytes: number): Promise<unknown> {
  return until('everything to be archived', async () => {
    // the node's time for this question counts too
    await sleep(ARCHIVE_POLL_MS);
    const { archivedBytes, waiting, copies } = await archiveAmounts(ports.admin);
    return archivedBytes >= bytes && waiting + copies === 0;
  });
}

async function untilRewritten(node: ServerProcess): Promise<void> {
  const isDone = async () => sumOf(await metricsOf(node), /^robust_objects_uncompacted_segments/) === 0;
  await until('all segments to be rewritten', isDone);
  await waitUntilIdle(node.pid);
}

async function metricsOf({ ports }: ServerProcess): Promise<string[]> {
  const text = await (await fetch(`http://127.0.0.1:${ports.admin}/metrics`)).text();
  return text.split('\n').filter((line) => line.includes('instance="store"'));
}

function sumOf(lines: readonly string[], series: RegExp): number {
  return lines.reduce((sum, line) => sum + (series.test(line) ? Number(line.split(' ').at(-1)) : 0), 0);
}

function cells(turn: Turn, bare: Cost | undefined): string[] {
  const rate = ({ bytes, seconds }: Cost): string => (bytes / 1e6 / seconds).toFixed(0);
  const cpu = ({ bytes, cpuSeconds }: Cost): number => (cpuSeconds * 1e9) / bytes;
  const beside = bare ? [rate(bare), cpu(bare).toFixed(1), (cpu(turn) / cpu(bare)).toFixed(1)] : ['', '', ''];
  return [rate(turn), turn.p99Ms.toFixed(0), cpu(turn).toFixed(1), (turn.callBytes / 1000).toFixed(0), ...beside];
}
