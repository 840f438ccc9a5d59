/**
 * `npm run bench -- events [--mb 450 --seconds 10 --rounds 3 --warm-up TURNS --only none,lz4,zstd,read,java --systems
 * node,kafka --dir /tmp --profile]`: kcat writes keyed JSON records of 300 bytes to 12 partitions, with idempotence,
 * and reads them back, `--mb` at a time. The systems are `node`, `kafka`, and `journal`, a cluster of three nodes.
 * `--beside OTHER/bin/robust-server` adds another commit as `beside` and `journal-beside`. The method is that of
 * support/comparison.ts. Rates count uncompressed bytes.
 */
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { install } from '../../../tools/install/install.ts';
import { compareSides, type Figures, METHOD_FLAGS, type Method, methodOf, reportOf } from '../../support/comparison.ts';
import { deleteTopic, javaProducer } from '../../support/kafka-load.ts';
import { Latencies } from '../../support/latencies.ts';
import type { Load } from '../../support/load.ts';
import { machineFacts } from '../../support/machine.ts';
import { processSide } from '../../support/process-side.ts';
import { allowProfiles, printProfile } from '../../support/profile.ts';
import { selectByName } from '../../support/select.ts';
import type { System } from '../../support/systems.ts';
import { usageOf } from '../../support/usage.ts';
import { PARTITIONS, systemsWith } from '../single-brokers.ts';
import { produceByKcat, readByKcat, type Target } from './clients.ts';
import { EVENT_BYTES, writeEvents } from './event-file.ts';

const { values: flags } = parseArgs({
  options: {
    mb: { type: 'string', default: '450' },
    ...METHOD_FLAGS,
    only: { type: 'string' },
    systems: { type: 'string' },
    beside: { type: 'string' },
    dir: { type: 'string', default: tmpdir() },
    profile: { type: 'boolean', default: false },
  },
});

interface Workload {
  readonly what: string;
  prepare?(target: Target): Promise<unknown>;
  open(target: Target): Load;
}

const count = Math.ceil((Number(flags.mb) * 1e6) / EVENT_BYTES);
const WORKLOADS: Readonly<Record<string, Workload>> = {
  none: { what: 'kcat produces, uncompressed', open: repeating((to) => produceByKcat(to, eventFile, 'none')) },
  lz4: { what: 'kcat produces, LZ4', open: repeating((to) => produceByKcat(to, eventFile, 'lz4')) },
  zstd: { what: 'kcat produces, zstd', open: repeating((to) => produceByKcat(to, eventFile, 'zstd')) },
  read: {
    what: 'kcat reads, uncompressed',
    prepare: (to) => produceByKcat(to, eventFile, 'none'),
    open: repeating((from) => readByKcat(from, count)),
  },
  java: {
    what: 'the Java client produces, batches of 256 KB',
    open: (to) => javaProducer(to.port, to.topic, ['batch.size=262144']),
  },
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
await writeEvents(eventFile, count);
console.log(await machineFacts(folder));
const systems = new Map<string, System>();
for (const [name, start] of starts) systems.set(name, await start(join(folder, name), stack));
for (const [at, [name, workload]] of workloads.entries()) {
  const method = methodOf(flags, at === 0);
  // this benchmark's flag counts turns
  const maxWarmUpSeconds = method.maxWarmUpSeconds * (flags['warm-up'] ? method.seconds / 2 : 1);
  await compare(name, workload, { ...method, maxWarmUpSeconds });
}

async function compare(topic: string, workload: Workload, method: Method): Promise<void> {
  await using loads = new AsyncDisposableStack();
  const sides = await Array.fromAsync(systems, async ([name, system]) => {
    const [leader] = await system.topic(topic, PARTITIONS / system.pids.length);
    if (leader === undefined) throw new Error(`${name} has no broker`);
    await workload.prepare?.(leader);
    const load = loads.adopt(workload.open(leader), (one) => one.close?.());
    return processSide(name, [...system.pids, ...(load.pids ?? [])], (seconds) => measure(system.pids, load, seconds));
  });
  console.log(reportOf(`${topic}: ${workload.what}`, await compareSides(sides, 'MB/s', method)));
  if (!flags.profile) return;
  for (const [at, [name, { pids }]] of [...systems].entries())
    if (name !== 'kafka') await printProfile(pids, () => sides[at].run(method.seconds));
}

/** Fills each turn with calls of `transfer`, which moves all events and returns the seconds that it took. */
function repeating(transfer: (target: Target) => Promise<number>): Workload['open'] {
  return (target) => ({
    async run(turnSeconds) {
      let [amount, seconds] = [0, 0];
      for (; seconds < turnSeconds; amount += count * EVENT_BYTES) seconds += await transfer(target);
      return { amount, seconds, latencies: new Latencies(), lost: 0 };
    },
    close: () => deleteTopic(target.port, target.topic),
  });
}

async function measure(pids: readonly number[], load: Load, turnSeconds: number): Promise<Figures> {
  const used = (key: 'seconds' | 'mainThreadSeconds'): number => pids.reduce((sum, pid) => sum + usageOf(pid)[key], 0);
  const [main, all] = [used('mainThreadSeconds'), used('seconds')];
  const { amount, seconds } = await load.run(turnSeconds);
  return {
    'MB/s': amount / seconds / 1e6,
    'CPU s/GB': ((used('seconds') - all) * 1e9) / amount,
    'CPU s/GB of the main thread': ((used('mainThreadSeconds') - main) * 1e9) / amount,
  };
}
