/**
 * `npm run bench -- services [--rounds 3 --seconds 10 --warm-up 540 --only NAMES --systems node,kafka --profile]`: many
 * small Kafka clients, as services use a broker. The method is that of support/comparison.ts.
 * `--beside OTHER/bin/robust-server` adds another commit as `beside`.
 */
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { compareSides, type Figures, METHOD_FLAGS, type Method, methodOf, reportOf } from '../../support/comparison.ts';
import { machineFacts } from '../../support/machine.ts';
import { processSide } from '../../support/process-side.ts';
import { allowProfiles, printProfile } from '../../support/profile.ts';
import { selectByName } from '../../support/select.ts';
import type { System } from '../../support/systems.ts';
import { usageOf } from '../../support/usage.ts';
import { systemsWith } from '../single-brokers.ts';

type Figure = 'produced/s' | 'p50Ms' | 'p99Ms' | 'cores';
/** The flags of load.go, and the figure to compare. */
type Workload = { readonly partitions: number; readonly figure: Figure } & Readonly<Record<string, unknown>>;

/** The heavy ones come first, because they warm Kafka's JVM for the others. */
const WORKLOADS: Readonly<Record<string, Workload>> = {
  awaiting: { partitions: 12, producers: 100, figure: 'produced/s' },
  'full-speed': { partitions: 1000, producers: 4, window: 2000, figure: 'produced/s' },
  'fan-out': { partitions: 12, producers: 10, window: 100, rate: 500, consumers: 20, figure: 'p50Ms' },
  light: { partitions: 1000, producers: 10, window: 100, rate: 200, consumers: 3, figure: 'p99Ms' },
  idle: { partitions: 1000, consumers: 30, figure: 'cores' },
  'idle-without-sessions': { partitions: 1000, consumers: 30, sessions: false, figure: 'cores' },
};

const { values: flags } = parseArgs({
  options: {
    ...METHOD_FLAGS,
    only: { type: 'string' },
    systems: { type: 'string' },
    beside: { type: 'string' },
    profile: { type: 'boolean', default: false },
  },
});
if (flags.profile) allowProfiles();
const workloads = selectByName(WORKLOADS, flags.only);
const starts = selectByName(systemsWith(flags.beside), flags.systems ?? (flags.beside ? 'node,beside' : 'node,kafka'));
await using stack = new AsyncDisposableStack();
const { path: folder } = stack.use(await mkdtempDisposable(join(tmpdir(), 'robust-bench-')));
const program = join(folder, 'load');
execFileSync('go', ['build', '-o', program, join(import.meta.dirname, 'load.go')], {
  cwd: join(import.meta.dirname, '../../../test/clients/kafka-clients/go'),
});
console.log(await machineFacts(folder));
const systems = await Array.fromAsync(starts, async ([name, start]) => {
  const system = await start(join(folder, name), stack);
  return { name, pids: system.pids, port: await createTopics(system) };
});
for (const [at, [name, workload]] of workloads.entries()) await compare(name, workload, methodOf(flags, at === 0));

async function createTopics(system: System): Promise<number> {
  let port = 0;
  for (const count of new Set(workloads.map(([, { partitions }]) => partitions)))
    port = (await system.topic(`services-${count}`, Math.ceil(count / system.pids.length)))[0]?.port ?? 0;
  return port;
}

async function compare(title: string, { figure, ...load }: Workload, method: Method): Promise<void> {
  const topic = `services-${load.partitions}`;
  const sides = systems.map(({ name, pids, port }) =>
    processSide(name, pids, (seconds) => measure(pids, { ...load, port, topic, duration: `${seconds}s` })),
  );
  console.log(reportOf(title, await compareSides(sides, figure, method)));
  if (!flags.profile) return;
  for (const [at, { name, pids }] of systems.entries())
    if (name !== 'kafka') await printProfile(pids, () => sides[at].run(method.seconds));
}

async function measure(pids: readonly number[], load: object): Promise<Figures> {
  const args = Object.entries(load).map(([name, value]) => `-${name}=${value}`);
  const { stdout } = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const usedMs = (): number => pids.reduce((sum, pid) => sum + 1000 * usageOf(pid).seconds, 0);
  let [since, before] = [0, 0];
  for await (const line of createInterface(stdout)) {
    if (line !== 'measuring') {
      const { produced, consumed, p50Ms, p99Ms } = JSON.parse(line);
      const cores = (usedMs() - before) / (performance.now() - since);
      const cost = produced > 0 && { 'CPU us/record': (1e6 * cores) / produced };
      return { 'produced/s': produced, 'consumed/s': consumed, p50Ms, p99Ms, cores, ...cost };
    }
    [since, before] = [performance.now(), usedMs()];
  }
  throw new Error('the clients have failed');
}
