/**
 * `npm run chaos -- [--minutes N | --rounds N] [--seed S] [--only NAME,...] [--engines journal,local,s3] [--continue]
 * [--no-limits] [--keep] [--list]`: runs fault scenarios one after another on three real servers under Kafka and MQTT
 * load. Every acknowledged message must be stored, once and in order. See README.md beside this file.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { seed as defaultSeed } from '../../support/seeds.ts';
import { startMinio } from '../../support/servers/s3-server.ts';
import { SERVICE_RETURNS_MS } from '../../support/service-returns.ts';
import { Disks } from './disks.ts';
import { LoadedCluster } from './loaded-cluster.ts';
import { enterNamespaces, UNAVAILABLE } from './namespaces.ts';
import { Network } from './network.ts';
import { Results } from './results.ts';
import { type FaultInjectors, pick, RECOVERY_LIMIT_MS, type Scenario, sleepUpTo } from './scenario.ts';
import { SCENARIOS } from './scenarios/index.ts';
import { SystemCalls } from './system-calls.ts';

const NEEDS = { network: 'root and nftables', disks: 'root, loop devices and xfs_io', systemCalls: 'root and strace' };

const { values: flags } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    rounds: { type: 'string' },
    only: { type: 'string', default: '*' },
    engines: { type: 'string', default: 'journal,local,s3' },
    seed: { type: 'string', default: String(defaultSeed) },
    continue: { type: 'boolean' },
    'no-limits': { type: 'boolean' },
    keep: { type: 'boolean' },
    list: { type: 'boolean' },
  },
});
if (flags.list === true) usage();
for (const name of ['minutes', 'rounds', 'seed'] as const)
  if (!(Number(flags[name] ?? 0) >= 0)) usage(`--${name} takes a number`);
const selected = flags.only.split(',').flatMap(scenariosMatching);
const isIsolated = enterNamespaces();
const seed = Number(flags.seed);
const random = new SeededRandom(seed);
const engines = flags.engines.split(',');
const folder = await mkdtemp(join(tmpdir(), 'robust-chaos-'));
console.log(`seed ${seed}, data and logs in ${folder}`);

const network = isIsolated ? Network.open() : undefined;
const disks = isIsolated ? await Disks.open(folder) : undefined;
const injectors = { network, disks, systemCalls: isIsolated ? SystemCalls.open() : undefined };
const runnable = selected.filter(([name, { needs }]) => {
  if (needs === undefined || injectors[needs] !== undefined) return true;
  console.log(`LEFT OUT: ${name} needs ${NEEDS[needs]}`);
  return false;
});
if (runnable.length === 0) {
  await rm(folder, { recursive: true });
  process.exit(UNAVAILABLE);
}
const minio = engines.includes('s3') ? await startMinio() : undefined;
const results = new Results({ enforcesLimits: flags['no-limits'] !== true });
let cluster: LoadedCluster | undefined;
let clusters = 0;

for (const [name, scenario] of schedule()) {
  await attempt(name, async () => runScenario(cluster ?? (await startCluster()), name, scenario));
  if (!results.isClean && flags.continue !== true) break;
}
await attempt('the final check', async () => cluster?.finish());
await cluster?.close();
await minio?.stop();
results.print(
  seed,
  selected.map(([name]) => name),
);
if (results.isClean && flags.keep !== true) {
  await disks?.discardAll();
  await rm(folder, { recursive: true });
} else console.error(`Data and logs are kept in ${folder}`);
process.exit(results.isClean ? 0 : 1);

/** @param pattern a name, or a prefix followed by `*` */
function scenariosMatching(pattern: string): [string, Scenario][] {
  const fits = (name: string) => (pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern);
  const found = Object.entries(SCENARIOS).filter(([name]) => fits(name));
  return found.length > 0 ? found : usage(`There is no scenario ${pattern}`);
}

function usage(error?: string): never {
  for (const [name, { what }] of Object.entries(SCENARIOS)) console.log(`${name.padEnd(28)}${what}`);
  if (error !== undefined) console.error(`\n${error}`);
  process.exit(error === undefined ? 0 : 2);
}

async function objectStore(bucket: string): Promise<string[]> {
  if (minio === undefined) return [];
  const { endpoint, accessKeyId, secretAccessKey } = minio;
  const s3 = { use: 's3', bucket, endpoint, accessKeyId, secretAccessKey, flushIntervalMs: 100 };
  await minio.createBucket(s3.bucket);
  return [`engines.s3=${JSON.stringify(s3)}`];
}

/** A round runs each scenario once, in an order determined by the seed. */
function* schedule(): Generator<[string, Scenario]> {
  const end = flags.rounds === undefined ? performance.now() + Number(flags.minutes) * 60_000 : Infinity;
  for (let round = 0; round < Number(flags.rounds ?? Infinity); round++)
    for (const left = new Set(runnable); left.size > 0;) {
      if (performance.now() > end) return;
      const next = pick(random, [...left]);
      left.delete(next);
      yield next;
    }
}

/** After a failure the cluster's state is unknown, so the next scenario gets a new one. */
async function attempt(name: string, work: () => Promise<unknown>): Promise<void> {
  try {
    await work();
  } catch (error) {
    await cluster?.close();
    console.error(`Last log lines:\n${cluster?.nodes.log}`);
    console.error(error);
    results.fail(name, `${error}`.split('\n')[0] ?? '', cluster?.folder);
    cluster = undefined;
  }
}

async function startCluster(): Promise<LoadedCluster> {
  const name = `cluster-${++clusters}`;
  cluster = new LoadedCluster(seed + 1, {
    folder: join(folder, name),
    sets: ['meta.replaceAfterMs=10000', ...(await objectStore(name))],
    gidOf: network && ((id) => network.attach(id)),
    prepare: (disk) => disks?.make(disk),
  });
  await cluster.start(engines);
  return cluster;
}

async function runScenario(loaded: LoadedCluster, name: string, scenario: Scenario): Promise<void> {
  const { nodes, workload, history } = loaded;
  const victim = pick(random, nodes.ids);
  await workload.replaceLargeTopics();
  // A node that was down owns no shards, so failing it would prove little. Give every node shards first.
  await loaded.spreadShards();
  await sleepUpTo(random, 1000);
  console.log(`${new Date().toISOString()} ${name}, node ${victim} drawn; ${history.counts.acknowledged} acknowledged`);
  const began = performance.now();
  workload.takeOutages();
  // The cast is safe, because only scenarios whose fault injectors exist are run. Each scenario gets its own random
  // generator, because the number of values it draws may depend on the state it finds.
  await scenario.run({
    ...(injectors as FaultInjectors),
    nodes,
    workload,
    victim,
    random: new SeededRandom(Math.floor(random.next() * 2 ** 31)),
    async recovers(what, work, limitMs = RECOVERY_LIMIT_MS) {
      const since = performance.now();
      await work;
      results.timed(name, what, performance.now() - since, limitMs);
    },
  });
  const endedAt = performance.now();
  await loaded.waitForService();
  results.timed(name, 'the return of full service', performance.now() - endedAt, SERVICE_RETURNS_MS);
  await loaded.check();
  results.completed(name, workload.takeOutages(), performance.now() - began, scenario.maxOutageMs);
}
