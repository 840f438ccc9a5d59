/**
 * Three nodes of the last release use tiers, a table, a bridge, AMQP policies and a KIP-848 group under the chaos load,
 * and are upgraded one at a time. Each feature is checked after every step.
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
import { RELEASE, requireRelease, START_TIMEOUT_MS } from './release.ts';
import { restartWith } from './restart.ts';

const bin = requireRelease();
const folder = await mkdtemp(join(tmpdir(), 'robust-upgrade-features-'));
const tiers = await Tiers.open(join(folder, 'store'));
const table = new Table(join(folder, 'tables'));
const bridge = await Bridge.open();
const features: readonly Feature[] = [tiers, table, bridge, new Policies(), new ConsumerGroup()];
const sets = ['storage.internalShards=3', ...tiers.sets, ...table.sets, ...bridge.sets];
const cluster = new LoadedCluster(seed, { folder, sets, amqp: true, bin, startMs: START_TIMEOUT_MS });
const { nodes, workload } = cluster;
try {
  await cluster.start([]);
  await bridge.connected();
  await workload.add('journal');
  for (const feature of features) await feature.begin?.(nodes);
  await checkFeatures(1);
  console.log(`three nodes of ${RELEASE.commit} use all features`);

  for (const id of [2, 3, 1]) await upgrade(id);

  await cluster.finish();
  console.log(`  all ${cluster.history.counts.acknowledged} acknowledged records are there`);
  const stage = await stageAt(1);
  for (const feature of features) console.log(`  ${await feature.finish(stage)}`);
  console.log('ok: every feature works throughout a rolling upgrade');
} catch (error) {
  console.error(`Last log lines:\n${nodes.log}\nData and logs are kept in ${folder}\n`, error);
  process.exitCode = 1;
}
await cluster.close();
await Promise.all(features.map((feature) => feature.close?.()));
if (process.exitCode === undefined) await rm(folder, { recursive: true });
// after a failure, checks of other features may still be waiting
process.exit();

async function upgrade(id: number): Promise<void> {
  const outages = await restartWith(cluster, id, BIN);
  await checkFeatures(id);
  const shown = (await nodes.status(id)).nodes;
  const versionOf = (node: number): string => (nodes.binOf(node) === BIN ? VERSION : RELEASE.version);
  for (const node of shown) assert.equal(node.version, versionOf(node.id));
  assert.equal(shown.find((node) => node.id === id)?.commit, COMMIT);
  console.log(`  node ${id} is upgraded; ${outages}`);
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
