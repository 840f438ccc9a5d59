/**
 * Three nodes of an earlier release are upgraded one at a time under the chaos load, as
 * docs/reference/operations/cluster.md describes. Nothing acknowledged may be lost. Arguments select cases: `rolling`,
 * `rollback`.
 */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { LoadedCluster } from '../../faults/chaos/loaded-cluster.ts';
import { seed } from '../../support/seeds.ts';
import { BIN } from '../../support/server-process.ts';
import { requireRelease } from './release.ts';
import { restartWith } from './restart.ts';

const BINS = { old: requireRelease(), new: BIN };

type Step = readonly [node: number, version: keyof typeof BINS];

const upgrade = (...ids: number[]): Step[] => ids.map((id) => [id, 'new']);
const rollBack = (...ids: number[]): Step[] => ids.map((id) => [id, 'old']);
const CASES: Readonly<Record<string, readonly Step[]>> = {
  rolling: upgrade(1, 2, 3),
  rollback: [...upgrade(3, 2), ...rollBack(2, 3), ...upgrade(2, 3, 1)],
};

const selected = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(CASES);
for (const name of selected) assert.ok(Object.hasOwn(CASES, name), `The cases are: ${Object.keys(CASES).join(', ')}`);
let failed = 0;
for (const name of selected) {
  const folder = await mkdtemp(join(tmpdir(), 'robust-upgrade-'));
  const cluster = new LoadedCluster(seed, { folder, sets: [], bin: BINS.old });
  console.log(name);
  try {
    await cluster.start(['journal', 'local']);
    for (const [id, version] of CASES[name])
      console.log(`  node ${id} runs the ${version} version; ${await restartWith(cluster, id, BINS[version])}`);
    await cluster.finish();
    await cluster.close();
    console.log(`  all ${cluster.history.counts.acknowledged} acknowledged records are there`);
    await rm(folder, { recursive: true });
  } catch (error) {
    failed++;
    await cluster.close();
    console.error(`Last log lines:\n${cluster.nodes.log}\nData and logs are kept in ${folder}\n`, error);
  }
}
console.log(`${selected.length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
