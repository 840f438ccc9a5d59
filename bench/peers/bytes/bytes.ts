/**
 * `npm run bench -- bytes [--rounds 5 --seconds 10 --warm-up 540 --only NAMES --systems
 * node,kafka,kafka-synced,yardstick --profile]`: what a byte costs a broker, under a load that leaves it the machine.
 * `kafka-synced` has `flush.messages=1`. `--beside OTHER/bin/robust-server` adds another commit as `beside`. The names
 * are in workloads.ts, and the method is that of support/comparison.ts.
 */
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { install } from '../../../tools/install/install.ts';
import { compareSides, type Figures, METHOD_FLAGS, type Method, methodOf, reportOf } from '../../support/comparison.ts';
import { machineFacts } from '../../support/machine.ts';
import { processSide } from '../../support/process-side.ts';
import { allowProfiles, printProfile } from '../../support/profile.ts';
import { selectByName } from '../../support/select.ts';
import type { Leader, System } from '../../support/systems.ts';
import { usageOf } from '../../support/usage.ts';
import { BoundedTopic } from './bounded-topic.ts';
import { sidesWith } from './brokers.ts';
import { ThinLoad } from './thin-load.ts';
import { WORKLOADS, type Workload } from './workloads.ts';

interface Contender {
  readonly name: string;
  readonly pids: readonly number[];
  readonly topic: BoundedTopic;
}

const { values: flags } = parseArgs({
  options: {
    ...METHOD_FLAGS,
    rounds: { type: 'string', default: '5' },
    only: { type: 'string' },
    systems: { type: 'string' },
    beside: { type: 'string' },
    profile: { type: 'boolean', default: false },
  },
});
if (flags.profile) allowProfiles();
const workloads = selectByName(WORKLOADS, flags.only);
const starts = selectByName(sidesWith(flags.beside), flags.systems ?? (flags.beside && 'node,beside'));
if (starts.some(([name]) => isKafka(name))) install('kafka');
await using root = await mkdtempDisposable(join(tmpdir(), 'robust-bench-'));
// where Apache Kafka keeps its data
process.env.TMPDIR = root.path;
const load = new ThinLoad(root.path);
console.log(await machineFacts(root.path));
for (const [setup, group] of Map.groupBy(workloads, ([, workload]) => workload.setup)) {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await mkdtempDisposable(join(root.path, `${setup}-`)));
  const systems = new Map<string, System>();
  for (const [name, { [setup]: start }] of starts) if (start) systems.set(name, await start(join(path, name), stack));
  for (const [at, [name, workload]] of group.entries())
    if (systems.size > 0) await compare(name, workload, systems, methodOf(flags, at === 0));
    else console.log(`\n${name}: none of these systems can run it`);
}

async function compare(title: string, workload: Workload, systems: Map<string, System>, method: Method): Promise<void> {
  const contenders = await Array.fromAsync(systems, async ([name, system]): Promise<Contender> => {
    const topic = new BoundedTopic(system, `${title}-${name}`, workload.partitions, root.path);
    if (workload.backlogBytes !== undefined) {
      const backlog = await load.run(await topic.leaders(), { maxBytes: workload.backlogBytes, duration: '1h' });
      await topic.addWritten(backlog.writtenBytes);
    }
    return { name, pids: system.pids, topic };
  });
  const sides = contenders.map((contender) =>
    processSide(contender.name, contender.pids, async (seconds) => {
      const { figures, writtenBytes } = await measure(contender, await contender.topic.leaders(), workload, seconds);
      await contender.topic.addWritten(writtenBytes);
      return figures;
    }),
  );
  console.log(reportOf(`${title}: ${workload.what}`, await compareSides(sides, 'MB/s', method)));
  for (const contender of contenders) {
    if (flags.profile && !isKafka(contender.name)) await profile(contender, workload, method.seconds);
    await contender.topic.delete();
  }
}

async function profile(contender: Contender, workload: Workload, seconds: number): Promise<void> {
  const leaders = await contender.topic.leaders();
  let writtenBytes = 0;
  console.log(`  ${contender.name}`);
  await printProfile(contender.pids, async () => {
    ({ writtenBytes } = await measure(contender, leaders, workload, seconds));
  });
  await contender.topic.addWritten(writtenBytes);
}

/** The bytes that count are those written, or those read if there is no producer. */
async function measure(
  { name, pids }: Contender,
  leaders: readonly Leader[],
  workload: Workload,
  seconds: number,
): Promise<{ figures: Figures; writtenBytes: number }> {
  const used = (kind: 'seconds' | 'mainThreadSeconds'): number =>
    pids.reduce((sum, pid) => sum + usageOf(pid)[kind], 0);
  let [cpuBefore, loopBefore] = [0, 0];
  const result = await load.run(leaders, { ...workload.load, duration: `${seconds}s` }, () => {
    [cpuBefore, loopBefore] = [used('seconds'), used('mainThreadSeconds')];
  });
  const { writtenBytes, readBytes } = result;
  const bytes = writtenBytes || readBytes;
  const figures = {
    'MB/s': bytes / 1e6 / result.seconds,
    ...(writtenBytes > 0 && { 'read MB/s': readBytes / 1e6 / result.seconds }),
    'ms p99': result.p99Ms,
    'CPU s/GB': ((used('seconds') - cpuBefore) * 1e9) / bytes,
    ...(!isKafka(name) && { 'event loop s/GB': ((used('mainThreadSeconds') - loopBefore) * 1e9) / bytes }),
    'cores for the load': result.cpuSeconds / result.seconds,
  };
  return { figures, writtenBytes };
}

function isKafka(side: string): boolean {
  return side.startsWith('kafka');
}
