/**
 * `npm run chaos -- [--minutes N | --rounds N] [--seed S] [--only NAME,...] [--engines journal,local,s3] [--keep] [--list]`: three real servers under Kafka and MQTT
 * load go through one scenario after the other. All that was acknowledged must be there, once and in order. See README.md beside this file.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SeededRandom } from '@robustmq/core/testing';
import { History } from '../crash/history.ts';
import { ClusterNodes } from '../support/cluster-nodes.ts';
import { seed as defaultSeed } from '../support/seeds.ts';
import { startMinio } from '../support/servers/s3-server.ts';
import { until } from '../support/wait.ts';
import { Disks } from './disks.ts';
import { enterNamespaces } from './namespaces.ts';
import { Network } from './network.ts';
import { type Means, pick, type Scenario, upTo } from './scenario.ts';
import { SCENARIOS } from './scenarios/index.ts';
import { Workload } from './workload.ts';

const NEEDS = { network: 'root and nftables', disks: 'root, loop devices and xfs_io' };
/** As tools/ci.ts knows it. */
const UNAVAILABLE = 69;
/** Small segments and frequent upkeep, so that rolling, merging and deleting are part of the run. */
const SETTINGS = [
  'engines.journal={use: journal, checkpointBytes: 1048576, slowAppendMs: 1000}',
  ...['defaults.segment.bytes=200000', 'storage.deleteGraceMs=1000', 'storage.maintenanceIntervalMs=500'],
  'node.drainTimeoutMs=5000',
];

const { values: flags } = parseArgs({
  options: {
    minutes: { type: 'string', default: '10' },
    rounds: { type: 'string' },
    only: { type: 'string', default: '*' },
    engines: { type: 'string', default: 'journal,local,s3' },
    seed: { type: 'string', default: String(defaultSeed) },
    keep: { type: 'boolean' },
    list: { type: 'boolean' },
  },
});
if (flags.list === true) usage();
for (const name of ['minutes', 'rounds', 'seed'] as const)
  if (!(Number(flags[name] ?? 0) >= 0)) usage(`--${name} takes a number`);
const asked = flags.only.split(',').flatMap(named);
const isIsolated = enterNamespaces();
const seed = Number(flags.seed);
const random = new SeededRandom(seed);
const engines = flags.engines.split(',');
const folder = await mkdtemp(join(tmpdir(), 'robust-chaos-'));
console.log(`seed ${seed}, data and logs in ${folder}`);

const network = isIsolated ? Network.open() : undefined;
const disks = isIsolated ? await Disks.open(folder) : undefined;
const means = { network, disks };
const possible = asked.filter(([name, { needs }]) => {
  if (needs === undefined || means[needs] !== undefined) return true;
  console.log(`LEFT OUT: ${name} needs ${NEEDS[needs]}`);
  return false;
});
if (possible.length === 0) {
  await rm(folder, { recursive: true });
  process.exit(UNAVAILABLE);
}
const minio = engines.includes('s3') ? await startMinio() : undefined;
const nodes = new ClusterNodes({
  folder,
  sets: [...SETTINGS, ...(await objectStore())],
  gidOf: network && ((id) => network.attach(id)),
  prepare: (disk) => disks?.make(disk),
});
const history = new History();
const workload = new Workload(nodes, history, seed + 1);
const done: Record<string, number> = {};
let failure: unknown;

try {
  await nodes.begin();
  for (const engine of engines) await workload.add(engine);
  await workload.served();
  for (const [name, scenario] of schedule()) {
    await play(name, scenario);
    if (history.violations.length > 0) break;
  }
  await workload.finish();
  history.checkLogs();
} catch (error) {
  failure = error;
}
await report();

/** @param pattern a name, or the beginning of names and `*` */
function named(pattern: string): [string, Scenario][] {
  const fits = (name: string) => (pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern);
  const found = Object.entries(SCENARIOS).filter(([name]) => fits(name));
  return found.length > 0 ? found : usage(`There is no scenario ${pattern}`);
}

function usage(mistake?: string): never {
  for (const [name, { what }] of Object.entries(SCENARIOS)) console.log(`${name.padEnd(28)}${what}`);
  if (mistake !== undefined) console.error(`\n${mistake}`);
  process.exit(mistake === undefined ? 0 : 2);
}

async function objectStore(): Promise<string[]> {
  if (minio === undefined) return [];
  const { endpoint, accessKeyId, secretAccessKey } = minio;
  const s3 = { use: 's3', bucket: 'chaos', endpoint, accessKeyId, secretAccessKey, flushIntervalMs: 100 };
  await minio.createBucket(s3.bucket);
  return [`engines.s3=${JSON.stringify(s3)}`];
}

/** A round is each scenario once, in an order that the seed draws. */
function* schedule(): Generator<[string, Scenario]> {
  const end = flags.rounds === undefined ? performance.now() + Number(flags.minutes) * 60_000 : Infinity;
  for (let round = 0; round < Number(flags.rounds ?? Infinity); round++)
    for (const left = new Set(possible); left.size > 0; ) {
      if (performance.now() > end) return;
      const next = pick(random, [...left]);
      left.delete(next);
      yield next;
    }
}

async function play(name: string, scenario: Scenario): Promise<void> {
  const victim = pick(random, nodes.ids);
  // who was away owns nothing, and its loss would prove little
  for (const engine of engines) if (engine !== 'local') await workload.moveTo(engine, ...nodes.ids);
  await workload.served();
  await upTo(random, 1000);
  console.log(`${new Date().toISOString()} ${name}, node ${victim} drawn; ${history.counts.acknowledged} acknowledged`);
  // it has the means that it needs; and chance of its own, since how often it draws may depend on what it finds
  await scenario.run({
    ...(means as Means),
    nodes,
    workload,
    victim,
    random: new SeededRandom(Math.floor(random.next() * 2 ** 31)),
  });
  await workload.served();
  for (const id of nodes.ids)
    await until(`node ${id} to be ready`, () => nodes.admin(id, 'GET', '/readyz').then(() => true));
  await workload.check();
  done[name] = (done[name] ?? 0) + 1;
}

async function report(): Promise<void> {
  const { violations, counts } = history;
  const clean = failure === undefined && violations.length === 0;
  await nodes.kill();
  await minio?.stop();
  if (!clean) console.error(`Last words:\n${nodes.log}\nData and logs stay: ${folder}`);
  for (const { anomaly, detail } of violations) console.error(`${anomaly}: ${detail}`);
  if (failure !== undefined) console.error(failure);
  const notRun = asked.map(([name]) => name).filter((name) => done[name] === undefined);
  console.log(JSON.stringify({ seed, seconds: Math.round(performance.now() / 1000), done, notRun, ...counts, clean }));
  if (clean && flags.keep !== true) {
    for (let id = 1; id <= Math.max(...nodes.ids); id++) await disks?.discard(nodes.diskOf(id));
    await rm(folder, { recursive: true });
  }
  process.exit(clean ? 0 : 1);
}
