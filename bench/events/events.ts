/**
 * `npm run bench -- events [--mb 450 --rounds 5 --warm-up 2 --only none,lz4,zstd,read,java --systems node,kafka
 * --dir /tmp --profile]`: real clients write keyed JSON records of 300 bytes to 12 partitions, with idempotence, and
 * read them back. The systems take turns: `node`, `kafka` with its defaults, and `journal`, a cluster of three nodes.
 * `--beside OTHER/bin/robust-server` adds another commit as `beside` and `journal-beside`. Results are medians of the
 * rounds after the warm-up rounds, and count uncompressed bytes.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { install } from '../../tools/install/install.ts';
import type { System } from '../cluster/systems.ts';
import { usageOf } from '../peers/brokers.ts';
import { median } from '../support/closed-loop.ts';
import { machineFacts } from '../support/machine.ts';
import { allowProfiles, printProfile } from '../support/profile.ts';
import { selectByName } from '../support/select.ts';
import { produceByJava, produceByKcat, readByKcat, type Target } from './clients.ts';
import { EVENT_BYTES, writeEvents } from './event-file.ts';
import { PARTITIONS, systemsWith } from './systems.ts';

const { values: flags } = parseArgs({
  options: {
    mb: { type: 'string', default: '450' },
    rounds: { type: 'string', default: '5' },
    'warm-up': { type: 'string', default: '2' },
    only: { type: 'string' },
    systems: { type: 'string' },
    beside: { type: 'string' },
    dir: { type: 'string', default: tmpdir() },
    profile: { type: 'boolean', default: false },
  },
});

interface Workload {
  readonly what: string;
  readonly prepare?: Workload['run'];
  /** Transfers all events, and returns the seconds that it took. */
  run(target: Target): Promise<number>;
}

interface Round {
  readonly rate: number;
  /** Processor seconds per GB. */
  readonly mainThread: number;
  readonly allThreads: number;
}

/** The Java producer picks its values from this many events. */
const JAVA_PAYLOADS = 10_000;
const count = Math.ceil((Number(flags.mb) * 1e6) / EVENT_BYTES);
const WORKLOADS: Readonly<Record<string, Workload>> = {
  none: { what: 'kcat produces, uncompressed', run: (to) => produceByKcat(to, eventFile, 'none') },
  lz4: { what: 'kcat produces, LZ4', run: (to) => produceByKcat(to, eventFile, 'lz4') },
  zstd: { what: 'kcat produces, zstd', run: (to) => produceByKcat(to, eventFile, 'zstd') },
  read: {
    what: 'kcat reads, uncompressed',
    prepare: (to) => produceByKcat(to, eventFile, 'none'),
    run: (from) => readByKcat(from, count),
  },
  java: { what: 'the Java client produces, batches of 256 KB', run: (to) => produceByJava(to, count, payloadFile) },
};

if (flags.profile) allowProfiles();
const workloads = selectByName(WORKLOADS, flags.only);
const starts = selectByName(systemsWith(flags.beside), flags.systems ?? (flags.beside ? 'node,beside' : 'node,kafka'));
install('commands kcat', 'kafka');
await using stack = new AsyncDisposableStack();
const { path: folder } = stack.use(await mkdtempDisposable(join(flags.dir, 'robust-bench-')));
// where Apache Kafka keeps its data
process.env.TMPDIR = folder;
const eventFile = join(folder, 'events');
const payloadFile = join(folder, 'payloads');
await writeEvents(eventFile, count);
await writeEvents(payloadFile, JAVA_PAYLOADS);
console.log(await machineFacts(folder));
const systems = new Map<string, System>();
for (const [name, start] of starts) systems.set(name, await start(join(folder, name), stack));
for (const [name, workload] of workloads) await compare(name, workload);

async function compare(topic: string, workload: Workload): Promise<void> {
  const runs = await Array.fromAsync(systems, async ([name, system]) => {
    const [leader] = await system.topic(topic, PARTITIONS / system.pids.length);
    if (leader === undefined) throw new Error(`${name} has no broker`);
    await workload.prepare?.(leader);
    return { name, pids: system.pids, run: () => workload.run(leader), rounds: [] as Round[] };
  });
  for (let round = -Number(flags['warm-up']); round < Number(flags.rounds); round++)
    for (const { pids, run, rounds } of round % 2 === 0 ? runs : runs.toReversed()) {
      const measured = await measure(pids, run);
      if (round >= 0) rounds.push(measured);
    }
  console.log(`\n${topic}: ${workload.what}`);
  for (const { name, rounds } of runs)
    console.log(`  ${name.padEnd(15)}${summary(name, rounds, runs[0]?.rounds ?? [])}`);
  if (flags.profile) for (const { name, pids, run } of runs) if (name !== 'kafka') await printProfile(pids, run);
}

async function measure(pids: readonly number[], run: () => Promise<number>): Promise<Round> {
  // otherwise the pages that the previous system left unsynced would be written during this turn
  execFileSync('sync');
  const used = (key: 'seconds' | 'mainThreadSeconds'): number => pids.reduce((sum, pid) => sum + usageOf(pid)[key], 0);
  const [main, all] = [used('mainThreadSeconds'), used('seconds')];
  const seconds = await run();
  const gigabytes = (count * EVENT_BYTES) / 1e9;
  return {
    rate: (1000 * gigabytes) / seconds,
    mainThread: (used('mainThreadSeconds') - main) / gigabytes,
    allThreads: (used('seconds') - all) / gigabytes,
  };
}

function summary(name: string, rounds: readonly Round[], first: readonly Round[]): string {
  const of = (key: keyof Round): number => median(rounds.map((round) => round[key]));
  const parts = [`${of('rate').toFixed(0)} MB/s`, `all threads ${of('allThreads').toFixed(2)} s/GB`];
  if (name !== 'kafka') parts.push(`main thread ${of('mainThread').toFixed(2)} s/GB`);
  if (rounds !== first) {
    const ratios = rounds.map(({ rate }, at) => (first[at]?.rate ?? 0) / rate);
    const [middle, lowest, highest] = [median(ratios), Math.min(...ratios), Math.max(...ratios)].map((r) =>
      r.toFixed(2),
    );
    parts.push(`the first row has ${middle} times this rate (${lowest} to ${highest})`);
  }
  return parts.join(', ');
}
