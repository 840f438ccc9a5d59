/**
 * `npm run bench -- services [--rounds 5 --seconds 6 --warm-up 25 --only NAMES --systems node,kafka --profile]`: many
 * small Kafka clients, as services use a broker. Each system first runs a workload for `--warm-up` seconds, and then
 * they take turns. `--beside OTHER/bin/robust-server` adds another commit as `beside`. Results are medians.
 */
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import type { System } from '../cluster/systems.ts';
import { systemsWith } from '../events/systems.ts';
import { usageOf } from '../peers/brokers.ts';
import { median } from '../support/closed-loop.ts';
import { machineFacts } from '../support/machine.ts';
import { allowProfiles, printProfile } from '../support/profile.ts';
import { selectByName } from '../support/select.ts';

const FIGURES = ['produced', 'consumed', 'p50Ms', 'p99Ms', 'cores'] as const;
type Figure = (typeof FIGURES)[number];
type Round = Partial<Record<Figure, number>>;
/** The flags of load.go, and the figure to compare. */
type Workload = { readonly partitions: number; readonly figure: Figure } & Readonly<Record<string, unknown>>;

/** The heavy ones come first, because they warm Kafka's JVM for the others. */
const WORKLOADS: Readonly<Record<string, Workload>> = {
  awaiting: { partitions: 12, producers: 100, figure: 'produced' },
  'full-speed': { partitions: 1000, producers: 4, window: 2000, figure: 'produced' },
  'fan-out': { partitions: 12, producers: 10, window: 100, rate: 500, consumers: 20, figure: 'p50Ms' },
  light: { partitions: 1000, producers: 10, window: 100, rate: 200, consumers: 3, figure: 'p99Ms' },
  idle: { partitions: 1000, consumers: 30, figure: 'cores' },
  'idle-without-sessions': { partitions: 1000, consumers: 30, sessions: false, figure: 'cores' },
};

const { values: flags } = parseArgs({
  options: {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '6' },
    'warm-up': { type: 'string', default: '25' },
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
  cwd: join(import.meta.dirname, '../../test/kafka-clients/go'),
  env: { ...process.env, GOTOOLCHAIN: 'auto' },
});
console.log(await machineFacts(folder));
const systems = await Array.fromAsync(starts, async ([name, start]) => {
  const system = await start(join(folder, name), stack);
  return { name, pids: system.pids, port: await createTopics(system) };
});
for (const [name, workload] of workloads) await compare(name, workload);

async function createTopics(system: System): Promise<number> {
  let port = 0;
  for (const count of new Set(workloads.map(([, { partitions }]) => partitions)))
    port = (await system.topic(`services-${count}`, Math.ceil(count / system.pids.length)))[0]?.port ?? 0;
  return port;
}

async function compare(title: string, { figure, ...load }: Workload): Promise<void> {
  const runs = systems.map(({ name, pids, port }) => ({
    name,
    pids,
    rounds: [] as Round[],
    run: (seconds = flags.seconds) =>
      measure(pids, { ...load, port, topic: `services-${load.partitions}`, duration: `${seconds}s` }),
  }));
  for (const { run } of runs) await run(flags['warm-up']);
  for (let round = 0; round < Number(flags.rounds); round++)
    for (const { run, rounds } of round % 2 === 0 ? runs : runs.toReversed()) rounds.push(await run());
  console.log(`\n${title}`);
  for (const { name, rounds } of runs) {
    const of = (all: readonly Round[], key: Figure): number[] => all.map((round) => round[key] ?? Number.NaN);
    const parts = FIGURES.map((key) => `${key} ${Number(median(of(rounds, key)).toPrecision(3)) || '-'}`);
    const ratios = of(runs[0]?.rounds ?? [], figure).map((first, at) => first / (rounds[at]?.[figure] ?? Number.NaN));
    const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`;
    if (name !== runs[0]?.name) parts.push(`${figure} of the first row: ${median(ratios).toFixed(2)} times (${range})`);
    console.log(`  ${name.padEnd(8)}${parts.join(', ')}`);
  }
  if (flags.profile) for (const { name, pids, run } of runs) if (name !== 'kafka') await printProfile(pids, run);
}

async function measure(pids: readonly number[], load: object): Promise<Round> {
  // otherwise the pages that the previous system left unsynced would be written during this turn
  execFileSync('sync');
  const args = Object.entries(load).map(([name, value]) => `-${name}=${value}`);
  const { stdout } = spawn(program, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  const usedMs = (): number => pids.reduce((sum, pid) => sum + 1000 * usageOf(pid).seconds, 0);
  let [since, before] = [0, 0];
  for await (const line of createInterface(stdout)) {
    if (line !== 'measuring') return { ...JSON.parse(line), cores: (usedMs() - before) / (performance.now() - since) };
    [since, before] = [performance.now(), usedMs()];
  }
  throw new Error('the clients have failed');
}
