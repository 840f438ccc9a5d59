/**
 * `npm run bench -- cluster [--seconds 3 --rounds 3 --warm-up 45 --in-flight 5 --dir /tmp --systems
 * journal,local-file,kafka --only steady,1k,16k,256k,wide,kcat --profile]`: the same Kafka producers write 1 KB records
 * in turn to a three-node cluster on the journal, to three standalone nodes on local-file, and to three Apache Kafka
 * brokers that sync each batch. `--beside OTHER/bin/robust-server` compares the journal with that of another commit.
 * Results are medians of the rounds.
 */
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { install } from '../../tools/install/install.ts';
import { usageOf } from '../peers/brokers.ts';
import { median } from '../support/closed-loop.ts';
import { machineFacts } from '../support/machine.ts';
import { allowProfiles, printProfile } from '../support/profile.ts';
import { selectByName } from '../support/select.ts';
import { flood, floodByKcat, IN_FLIGHT, produceSteadily, type ShouldContinue, writeRecords } from './producers.ts';
import { journal as journalOf, type Leader, SYSTEMS, type System } from './systems.ts';

const { values: flags } = parseArgs({
  options: {
    seconds: { type: 'string', default: '3' },
    rounds: { type: 'string', default: '3' },
    /** Seconds per system. Three JVMs on few cores are slow until the JIT has compiled their code. */
    'warm-up': { type: 'string', default: '45' },
    'in-flight': { type: 'string', default: `${IN_FLIGHT}` },
    dir: { type: 'string', default: tmpdir() },
    systems: { type: 'string' },
    beside: { type: 'string' },
    profile: { type: 'boolean', default: false },
    only: { type: 'string' },
  },
});

interface Outcome {
  readonly bytes: number;
  /** The measurements, keyed by their unit, such as `MB/s`. */
  readonly figures: Readonly<Record<string, number>>;
}

interface Workload {
  readonly what: string;
  readonly partitionsEach: number;
  run(leaders: readonly Leader[], seconds: number): Promise<Outcome>;
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  steady: {
    what: '10 MB/s to one partition',
    partitionsEach: 1,
    async run([first], seconds) {
      const latencies = await produceSteadily(first as Leader, seconds); // there are three leaders, one per broker
      const figures = { 'ms p50': latencies.percentile(50), 'ms p99': latencies.percentile(99) };
      return { bytes: latencies.count * 1000, figures };
    },
  },
  '1k': { what: 'one record per request', partitionsEach: 1, run: batchesOf(1) },
  '16k': { what: 'batches of 16 KB', partitionsEach: 1, run: batchesOf(16) },
  '256k': { what: 'batches of 256 KB', partitionsEach: 1, run: batchesOf(256) },
  wide: { what: 'requests with a record for each of 32 partitions', partitionsEach: 32, run: batchesOf(1) },
  kcat: {
    what: 'kcat, batches of 1 MB',
    partitionsEach: 1,
    run: onAllBrokers((leader, shouldContinue) => floodByKcat(leader, recordsFile, shouldContinue)),
  },
};

if (flags.profile) allowProfiles();
const works = selectByName(WORKLOADS, flags.only);
const starts = selectByName(
  flags.beside ? { journal: journalOf(), beside: journalOf(flags.beside) } : SYSTEMS,
  flags.systems,
);
if (works.some(([name]) => name === 'kcat')) install('commands kcat');
if (starts.some(([name]) => name === 'kafka')) install('kafka');
await using stack = new AsyncDisposableStack();
const { path: folder } = stack.use(await mkdtempDisposable(join(flags.dir, 'robust-bench-')));
// where Apache Kafka keeps its data
process.env.TMPDIR = folder;
const recordsFile = join(folder, 'records');
await writeRecords(recordsFile);
console.log(await machineFacts(folder));
const systems = new Map<string, System>();
for (const [name, start] of starts) systems.set(name, await start(join(folder, name), stack));
for (const system of systems.values()) await batchesOf(16)(await system.topic('warm-up', 1), Number(flags['warm-up']));
for (const [name, work] of works) await compare(name, work);

async function compare(topic: string, work: Workload): Promise<void> {
  const seconds = Number(flags.seconds);
  const runs = await Array.fromAsync(systems, async ([name, system]) => {
    const leaders = await system.topic(topic, work.partitionsEach);
    await work.run(leaders, seconds);
    return { name, system, leaders, rounds: [] as Outcome['figures'][] };
  });
  for (let round = 0; round < Number(flags.rounds); round++)
    for (const { system, leaders, rounds } of round % 2 === 0 ? runs : runs.toReversed()) {
      const before = cpuSeconds(system);
      const { bytes, figures } = await work.run(leaders, seconds);
      rounds.push({ ...figures, 'CPU s/GB': ((cpuSeconds(system) - before) * 1e9) / bytes });
    }
  console.log(`\n${work.what}; in brackets: the first row divided by this row`);
  const first = runs[0]?.rounds ?? [];
  for (const { name, rounds } of runs) {
    const cells = Object.keys(first[0] ?? {}).map((unit) => {
      const of = (all: typeof rounds): number => median(all.map((figures) => figures[unit] ?? Number.NaN));
      const ratio = rounds === first ? '' : `(${(of(first) / of(rounds)).toFixed(2)})`;
      return `${of(rounds).toFixed(2).padStart(8)} ${unit} ${ratio.padEnd(7)}`;
    });
    console.log(`  ${name.padEnd(11)}${cells.join('')}`);
  }
  if (!flags.profile) return;
  for (const { name, system, leaders } of runs)
    if (name === 'journal' || name === 'beside') await printProfile(system.pids, () => work.run(leaders, seconds));
}

function batchesOf(records: number): Workload['run'] {
  return onAllBrokers((leader, shouldContinue) => flood(leader, records, shouldContinue, Number(flags['in-flight'])));
}

/** Returns a workload's `run` function that runs one producer per broker concurrently. */
function onAllBrokers(produce: (leader: Leader, shouldContinue: ShouldContinue) => Promise<number>): Workload['run'] {
  return async (leaders, seconds) => {
    const began = performance.now();
    const shouldContinue = (): boolean => performance.now() < began + seconds * 1000;
    const each = await Promise.all(leaders.map((leader) => produce(leader, shouldContinue)));
    const bytes = each.reduce((sum, some) => sum + some);
    return { bytes, figures: { 'MB/s': bytes / 1000 / (performance.now() - began) } };
  };
}

function cpuSeconds({ pids }: System): number {
  return pids.reduce((sum, pid) => sum + usageOf(pid).seconds, 0);
}
