/**
 * Three nodes of the last release are upgraded one at a time under the chaos load, as
 * docs/reference/operations/upgrading.md describes. Nothing acknowledged may be lost, a node can go back until the
 * format has risen, and a snapshot is the way back after that.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { LoadedCluster } from '../../faults/chaos/loaded-cluster.ts';
import { freePorts } from '../../support/free-port.ts';
import { KafkaWire } from '../../support/kafka-wire.ts';
import { seed } from '../../support/seeds.ts';
import { BIN, ServerProcess } from '../../support/server-process.ts';
import { until } from '../../support/wait.ts';
import { requireRelease, START_TIMEOUT_MS } from './release.ts';
import { restartWith } from './restart.ts';

const bin = requireRelease();
const folder = await mkdtemp(join(tmpdir(), 'robust-upgrade-'));
const snapshots = `snapshots.dir=${join(folder, 'snapshots')}`;
const cluster = new LoadedCluster(seed, { folder, sets: [snapshots], bin, startMs: START_TIMEOUT_MS });
const { nodes } = cluster;
try {
  await cluster.start(['journal', 'local']);
  await nodes.command(1, 'snapshot', 'create', 'before-upgrade');
  await upgrade();
  await cluster.finish();
  console.log(`  all ${cluster.history.counts.acknowledged} acknowledged records are there`);
  await nodes.command(1, 'snapshot', 'create', 'after-upgrade');
  await checkRefusals();
  await nodes.kill();
  await goBack();
  console.log('ok: the upgrade loses nothing, and the last release refuses format 2 and restores its own snapshot');
} catch (error) {
  console.error(`Last log lines:\n${nodes.log}\nData and logs are kept in ${folder}\n`, error);
  process.exitCode = 1;
}
await cluster.close();
if (process.exitCode === undefined) await rm(folder, { recursive: true });
process.exit();

async function upgrade(): Promise<void> {
  const restart = async (id: number, to: string): Promise<void> =>
    console.log(`  node ${id} ${to === BIN ? 'is upgraded' : 'has gone back'}; ${await restartWith(cluster, id, to)}`);
  const expectToWaitFor = async (asked: number, waitsFor: readonly number[]): Promise<void> => {
    assert.deepEqual((await nodes.status(asked)).format, { current: 1, highest: 2, waitsFor });
    for (const id of nodes.ids) assert.equal(await formatFileOf(id), 'robustmq data 1\n');
  };
  await restart(1, BIN);
  await expectToWaitFor(1, [2, 3]);
  await restart(2, BIN);
  await restart(1, bin);
  await restart(3, BIN);
  await expectToWaitFor(3, [1]);
  await restart(1, BIN);
  for (const id of nodes.ids) {
    await until(`node ${id} to record format 2`, async () => (await formatFileOf(id)) === 'robustmq data 2\n');
    assert.deepEqual((await nodes.status(id)).format, { current: 2, highest: 2, waitsFor: [] });
  }
}

async function checkRefusals(): Promise<void> {
  const [meta, port] = await freePorts(2);
  const sets = [`meta.port=${meta}`, `cluster.port=${port}`];
  const joining = new ServerProcess({ bin, data: join(folder, 'joining'), flags: nodes.joinFlags(1), sets });
  await assert.rejects(joining.ready(START_TIMEOUT_MS).finally(() => joining.kill()));
  assert.match(joining.log, /the cluster has format 2/);
  await nodes.stop(3);
  nodes.install(3, bin);
  await assert.rejects(nodes.start(3));
  assert.match(nodes.node(3).log, /FORMAT_TOO_NEW/);
}

async function goBack(): Promise<void> {
  const restore = (name: string): Promise<unknown> =>
    promisify(execFile)(bin, [
      'snapshot',
      'restore',
      name,
      '--old-cluster-is-gone',
      '--set',
      snapshots,
      '--data',
      join(folder, name),
    ]);
  await assert.rejects(restore('after-upgrade'), /FORMAT_TOO_NEW/);
  await restore('before-upgrade');
  const restored = new ServerProcess({ bin, data: join(folder, 'before-upgrade') });
  try {
    await restored.ready(START_TIMEOUT_MS);
    const wire = await KafkaWire.open(restored.ports.kafka, START_TIMEOUT_MS);
    const { error, offset } = await wire.listOffset('local-2', 0, -1).finally(() => wire.close());
    assert.deepEqual([error, offset > 0], [0, true]);
  } finally {
    await restored.kill();
  }
}

function formatFileOf(id: number): Promise<string> {
  return readFile(join(nodes.dataOf(id), 'FORMAT'), 'utf8');
}
