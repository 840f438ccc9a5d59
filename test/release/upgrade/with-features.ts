/**
 * Three nodes of a release (ROBUST_TEST_RELEASE, or the latest) use tiers, a table, a bridge, AMQP policies and a
 * KIP-848 group under the chaos load. Two are upgraded and rolled back, and then all are upgraded, one at a time. Each
 * feature is checked after every step.
 */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { COMMIT } from '../../../server/src/commit.ts';
import { VERSION } from '../../../server/src/version.ts';
import { LoadedCluster } from '../../faults/chaos/loaded-cluster.ts';
import { seed } from '../../support/seeds.ts';
import { BIN } from '../../support/server-process.ts';
import { until } from '../../support/wait.ts';
import { Bridge } from './features/bridge.ts';
import { ConsumerGroup } from './features/consumer-group.ts';
import { type Feature, LOADED_TOPIC, readShard, SHARDS, type Stage } from './features/feature.ts';
import { Policies } from './features/policies.ts';
import { Table } from './features/table.ts';
import { Tiers } from './features/tiers.ts';
import { LATEST, RELEASE, requireRelease, VERSIONS } from './release.ts';
import { restartWith } from './restart.ts';

const FROM = process.env.ROBUST_TEST_RELEASE ?? LATEST;
const IS_NUMBERED = FROM !== 'a633bc55';
const HAS_STANDARD_MANIFESTS = !['a633bc55', 'c070b21f'].includes(FROM);
/** The first start of each version compiles its sources, while the other nodes and the load keep the machine busy. */
const START_TIMEOUT_MS = 180_000;
const BUILDS = {
  old: { bin: requireRelease(FROM), version: VERSIONS[FROM], commit: undefined },
  new: { bin: BIN, version: VERSION, commit: COMMIT },
};

const folder = await mkdtemp(join(tmpdir(), 'robust-upgrade-features-'));
const tiers = await Tiers.open(join(folder, 'store'));
const table = new Table(join(folder, 'tables'));
const bridge = await Bridge.open();
const features: readonly Feature[] = [
  tiers,
  table,
  bridge,
  new Policies(),
  new ConsumerGroup(requireRelease('a633bc55')),
];
const sets = ['storage.internalShards=3', ...tiers.sets, ...table.sets, ...bridge.sets];
const cluster = new LoadedCluster(seed, { folder, sets, amqp: true, bin: BUILDS.old.bin, startMs: START_TIMEOUT_MS });
const { nodes, workload } = cluster;
try {
  await cluster.start([]);
  await bridge.connected();
  await workload.add('journal');
  for (const feature of features) await feature.begin?.(nodes);
  await checkFeatures(1);
  console.log(`three nodes of ${FROM} use all features`);

  const checkRollback = (to = IS_NUMBERED ? BUILDS.old.version : FROM) => nodes.command(1, 'rollback', 'check', to);
  for (const id of [1, 2]) await replace(id, 'new');
  await checkRollback();
  await assert.rejects(checkRollback(RELEASE), { code: 1 });
  console.log(`  rollback check allows ${FROM}, and refuses ${RELEASE}`);
  for (const id of [2, 1]) await replace(id, 'old');
  for (const id of [2, 3, 1]) await replace(id, 'new');
  await table.repaired(nodes);
  if (HAS_STANDARD_MANIFESTS) await checkRollback();
  else await assert.rejects(checkRollback(), { code: 1, stdout: /standard/ });
  console.log(
    `  the table has standard manifests, and rollback check ${HAS_STANDARD_MANIFESTS ? 'allows' : 'refuses'} ${FROM}`,
  );

  await cluster.finish();
  console.log(`  all ${cluster.history.counts.acknowledged} acknowledged records are there`);
  const stage = await stageAt(1);
  for (const feature of features) console.log(`  ${await feature.finish(stage)}`);
  console.log('ok: every feature works throughout a rolling upgrade and a rolling rollback');
} catch (error) {
  console.error(`Last log lines:\n${nodes.log}\nData and logs are kept in ${folder}\n`, error);
  process.exitCode = 1;
}
await cluster.close();
await Promise.all(features.map((feature) => feature.close?.()));
if (process.exitCode === undefined) await rm(folder, { recursive: true });
// after a failure, checks of other features may still be waiting
process.exit();

async function replace(id: number, build: keyof typeof BUILDS): Promise<void> {
  const { bin, version, commit } = BUILDS[build];
  const outages = await restartWith(cluster, id, bin);
  await checkFeatures(id);
  // a node of the old version does not show commits, so ask one of the new version while there is one
  const all = (await nodes.status(id)).nodes;
  const asked = all.find((node) => node.version === VERSION)?.id ?? id;
  const shown = (await nodes.status(asked)).nodes.find((node) => node.id === id);
  assert.deepEqual([shown?.version, shown?.commit], [version, commit]);
  console.log(`  node ${id} runs the ${build} version; ${outages}`);
}

async function checkFeatures(asked: number): Promise<void> {
  // a restarted node owns nothing at first, and would get no bridge, table or group to run
  await nodes.admin(asked, 'POST', 'cluster/balance');
  await until('the shards to be balanced', async () => (await nodes.status(asked)).moving === 0);
  await workload.waitUntilServed();
  const stage = await stageAt(asked);
  // one at a time: reading the table blocks this process, and a node closes a connection whose handshake stalls
  for (const feature of features) await feature.check(stage);
}

async function stageAt(asked: number): Promise<Stage> {
  const log = await Promise.all(Array.from({ length: SHARDS }, (_, shard) => readShard(nodes, LOADED_TOPIC, shard)));
  return { nodes, asked, log };
}
