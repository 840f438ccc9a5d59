/**
 * Three nodes of the last release are upgraded one at a time under the chaos load, as
 * docs/reference/operations/upgrading.md describes. Nothing acknowledged may be lost.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LoadedCluster } from '../../faults/chaos/loaded-cluster.ts';
import { seed } from '../../support/seeds.ts';
import { BIN } from '../../support/server-process.ts';
import { requireRelease } from './release.ts';
import { restartWith } from './restart.ts';

const bin = requireRelease();
const folder = await mkdtemp(join(tmpdir(), 'robust-upgrade-'));
const cluster = new LoadedCluster(seed, { folder, sets: [], bin });
try {
  await cluster.start(['journal', 'local']);
  for (const id of cluster.nodes.ids) console.log(`  node ${id} is upgraded; ${await restartWith(cluster, id, BIN)}`);
  await cluster.finish();
  console.log(`ok: all ${cluster.history.counts.acknowledged} acknowledged records are there`);
} catch (error) {
  console.error(`Last log lines:\n${cluster.nodes.log}\nData and logs are kept in ${folder}\n`, error);
  process.exitCode = 1;
}
await cluster.close();
if (process.exitCode === undefined) await rm(folder, { recursive: true });
process.exit();
