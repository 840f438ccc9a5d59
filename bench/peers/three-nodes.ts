/**
 * `npm run bench -- cluster [--seconds 10 --rounds 3 --warm-up 540 --in-flight 5 --dir /tmp --systems
 * journal,local-file,kafka-default,kafka --only 16k,steady,light,1k,256k,wide,java,kcat --save FILE --profile]`: the
 * same Kafka producers write 1 KB records to a three-node cluster on the journal, to three standalone nodes on
 * local-file, and to three Apache Kafka brokers, which sync each batch in `kafka`. `--beside OTHER/bin/robust-server`
 * compares the journal with that of another commit. The method is that of support/comparison.ts.
 */
import { mkdtempDisposable } from 'node:fs/promises';
import { cpus, tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { install } from '../../tools/install/install.ts';
import { compareSides, type Figures, METHOD_FLAGS, type Method, methodOf, reportOf } from '../support/comparison.ts';
import { javaProducer } from '../support/kafka-load.ts';
import type { Load } from '../support/load.ts';
import { machineFacts } from '../support/machine.ts';
import { processSide } from '../support/process-side.ts';
import {
  flood,
  floodByKcat,
  IN_FLIGHT,
  produceSteadily,
  type ShouldContinue,
  writeRecords,
} from '../support/producers.ts';
import { allowProfiles, printProfile } from '../support/profile.ts';
import { selectByName } from '../support/select.ts';
import { journal as journalOf, type Leader, SYSTEMS, type System } from '../support/systems.ts';
import { usageOf } from '../support/usage.ts';
import { saveResult } from './figures/results.ts';

const { values: flags } = parseArgs({
  options: {
    ...METHOD_FLAGS,
    save: { type: 'string' },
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
  readonly figures: Figures;
}

interface Workload {
  readonly what: string;
  readonly partitionsEach: number;
  /** The figure that must level off in the warm-up, if it is not MB/s. */
  readonly unit?: string;
  run(leaders: readonly Leader[], seconds: number): Promise<Outcome>;
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  '16k': { what: 'Batches of 16 KB', partitionsEach: 1, run: batchesOf(16) },
  steady: { what: '10 MB/s to one partition', partitionsEach: 1, run: steadily(10_000), unit: 'ms p50' },
  light: { what: '200 records/s to one partition', partitionsEach: 1, run: steadily(200), unit: 'ms p50' },
  '1k': { what: 'one record per request', partitionsEach: 1, run: batchesOf(1) },
  '256k': { what: 'batches of 256 KB', partitionsEach: 1, run: batchesOf(256) },
  wide: { what: 'requests with a record for each of 32 partitions', partitionsEach: 32, run: batchesOf(1) },
  java: {
    what: 'Java producer, defaults, 1,002 partitions',
    partitionsEach: 334,
    async run([{ port, topic }], seconds) {
      const key = `${port}/${topic}`;
      const load = javaProducers.get(key) ?? stack.adopt(javaProducer(port, topic, []), (one) => one.close());
      javaProducers.set(key, load);
      const outcome = await load.run(seconds);
      return { bytes: outcome.amount, figures: { 'MB/s': outcome.amount / 1e6 / outcome.seconds } };
    },
  },
  kcat: {
    what: 'kcat, batches of 1 MB',
    partitionsEach: 1,
    run: onAllBrokers((leader, shouldContinue) => floodByKcat(leader, recordsFile, shouldContinue)),
  },
};

/** Each lives through all turns, so that its code stays compiled. */
const javaProducers = new Map<string, Load>();

if (flags.profile) allowProfiles();
const works = selectByName(WORKLOADS, flags.only);
const starts = selectByName(
  flags.beside ? { journal: journalOf(), beside: journalOf(flags.beside) } : SYSTEMS,
  flags.systems,
);
if (works.some(([name]) => name === 'kcat')) install('commands kcat');
if ([...starts, ...works].some(([name]) => /^(kafka|java)/.test(name))) install('kafka');
await using stack = new AsyncDisposableStack();
const { path: folder } = stack.use(await mkdtempDisposable(join(flags.dir, 'robust-bench-')));
// where Apache Kafka keeps its data
process.env.TMPDIR = folder;
const recordsFile = join(folder, 'records');
await writeRecords(recordsFile);
const machine = await machineFacts(folder);
console.log(machine);
const systems = new Map<string, System>();
for (const [name, start] of starts) systems.set(name, await start(join(folder, name), stack));
for (const [at, [name, work]] of works.entries()) await compare(name, work, methodOf(flags, at === 0));

async function compare(topic: string, work: Workload, method: Method): Promise<void> {
  const sides = await Array.fromAsync(systems, async ([name, system]) => {
    const leaders = await system.topic(topic, work.partitionsEach);
    return processSide(system.label ?? name, system.pids, async (seconds) => {
      await system.place?.(topic, work.partitionsEach);
      const before = cpuSeconds(system);
      const { bytes, figures } = await work.run(leaders, seconds).catch((cause: unknown) => {
        throw new Error(`A turn of ${name} failed`, { cause });
      });
      return { ...figures, 'CPU s/GB': ((cpuSeconds(system) - before) * 1e9) / bytes };
    });
  });
  const results = await compareSides(sides, work.unit ?? 'MB/s', method);
  console.log(reportOf(`${topic}: ${work.what}`, results));
  if (flags.save) saveResult(flags.save, topic, { what: work.what, machine, method, sides: results });
  if (!flags.profile) return;
  for (const [at, [name, { pids }]] of [...systems].entries())
    if (name === 'journal' || name === 'beside') await printProfile(pids, () => sides[at].run(method.seconds));
}

function steadily(perSecond: number): Workload['run'] {
  return async ([first], seconds) => {
    const before = idleSeconds();
    const latencies = await produceSteadily(first as Leader, seconds, perSecond); // there is a leader on each broker
    const figures = {
      'ms p50': latencies.percentile(50),
      'ms p99': latencies.percentile(99),
      // without any, the latency is mostly a wait for a core
      'idle cores': (idleSeconds() - before) / seconds,
    };
    return { bytes: latencies.count * 1000, figures };
  };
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

function idleSeconds(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0) / 1000;
}

function cpuSeconds({ pids }: System): number {
  return pids.reduce((sum, pid) => sum + usageOf(pid).seconds, 0);
}
