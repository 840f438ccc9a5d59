import { metaOfInstance } from '@robustmq/core/internal/engine';
import { expect, test } from 'vitest';
import { LargeCluster } from './large-cluster.ts';

const LACKING = 'robust_journal_lacking_segments';
const UNDER_REPLICATED = 'robust_cluster_under_replicated_segments';
const BROKER = { roles: ['broker'] };

async function started(size, segments, { bytes, ...config } = {}) {
  const cluster = await LargeCluster.found(config);
  const nodes = Array.from({ length: size }, () => cluster.add());
  await cluster.addSegments(segments, nodes, { bytes });
  await cluster.start(...nodes);
  await cluster.clock.advance(20_000);
  return cluster;
}

const copiesOn = (cluster, node) => cluster.machines.get(node).disk.copies.size;

test('an idle cluster reads no segment rows, and makes the same calls to Meta with ten times as many', async () => {
  const counts = [];
  for (const segments of [150, 1500]) {
    const cluster = await started(5, segments);
    counts.push(await cluster.count(() => cluster.clock.advance(120_000)));
  }
  expect(counts[1].segmentRows).toBe(0);
  for (const name of ['reads', 'rows', 'commits']) expect(counts[1][name] / counts[0][name]).toBeCloseTo(1, 1);
});

test('a broker reads no segment rows, has no journal row, and reports missing replicas in metrics and cluster status', async () => {
  const cluster = await started(4, 200);
  const broker = cluster.add(BROKER);
  const { segmentRows } = await cluster.count(async () => {
    await cluster.start(broker);
    cluster.kill(4);
    await cluster.until(() => cluster.metric(broker, UNDER_REPLICATED) === copiesOn(cluster, 4));
    for (const node of [1, broker])
      expect((await cluster.status(node)).replicas.underReplicated).toBe(copiesOn(cluster, 4));
  });
  expect(segmentRows).toBe(0);
  const { entries } = await metaOfInstance(cluster.meta, 'journal').list({ prefix: 'node/' });
  expect(entries.map(({ key }) => key)).toEqual(['node/1', 'node/2', 'node/3', 'node/4']);
});

test("replacing a dead node reads only its segments' rows, and removing it deletes its row", async () => {
  const cluster = await started(8, 400, { replaceAfterMs: 10_000 });
  const lost = copiesOn(cluster, 8);
  const { segmentRows } = await cluster.count(async () => {
    cluster.kill(8);
    await cluster.until(() => cluster.metric(1, LACKING) > 0);
    await cluster.until(() => cluster.metric(1, LACKING) === 0);
  });
  expect(segmentRows).toBeLessThanOrEqual(3 * lost);
  const removal = cluster.machines.get(1).storage.cluster.remove(8, { force: true });
  await cluster.until(async () => (await cluster.meta.get('engines/journal/node/8')) === undefined);
  await removal;
});

test('a node that copies many segments does not list the members for each', async () => {
  const cluster = await started(3, 1000, { replaceAfterMs: 10_000 });
  await cluster.start(cluster.add());
  const { memberLists } = await cluster.count(async () => {
    cluster.kill(3);
    await cluster.until(() => copiesOn(cluster, 4) === 1000);
  });
  expect(memberLists).toBeLessThan(500);
});

test('a node whose sources go down during a repair does not warn for each segment', async () => {
  const cluster = await started(3, 500, { replaceAfterMs: 10_000 });
  await cluster.start(cluster.add());
  cluster.machines.get(4).disk.delayMs = 20;
  cluster.kill(3);
  await cluster.until(() => copiesOn(cluster, 4) > 0);
  for (const node of [1, 2]) cluster.kill(node);
  await cluster.clock.advance(60_000);
  expect(copiesOn(cluster, 4)).toBeLessThan(400);
  expect(cluster.warnings.length).toBeLessThan(20);
});

test('a node repairs segments while it is still checking its own copies after a start', async () => {
  const cluster = await LargeCluster.found({ replaceAfterMs: 10_000 });
  const nodes = Array.from({ length: 4 }, () => cluster.add());
  await cluster.addSegments(2000, [1, 2, 3]);
  await cluster.addSegments(5, [2, 3, 4]);
  // each first check on node 1 waits 50 ms for the disk
  const { disk } = cluster.machines.get(1);
  for (const [name, copy] of disk.copies) disk.copies.set(name, { ...copy, sealed: false });
  disk.delayMs = 50;
  await cluster.start(...nodes);
  await cluster.clock.advance(10_000);
  cluster.kill(4);
  await cluster.until(() => copiesOn(cluster, 1) === 2005);
  expect((await cluster.status(2)).nodes[0].disks).toMatchObject([{ isPartial: true }]);
});

test('a node whose watch is lost catches up with added and deleted segments', async () => {
  const cluster = await started(3, 10, { bytes: 100 });
  const { engine, disk } = cluster.machines.get(1);
  const [id] = await engine.list({ prefix: '', limit: 1 });
  cluster.machines.get(1).losesWatches = true;
  await cluster.addSegments(5, [1, 2, 3], { bytes: 100 });
  await cluster.meta.commit({ id: 'delete', deletes: [`engines/journal/segment/${id}`] });
  await cluster.until(() => cluster.metric(1, 'robust_journal_replica_bytes') === 1400);
  expect(disk.copies.size).toBe(15);
});

test('a copy without a row is deleted after an hour, also on a broker', async () => {
  const cluster = await LargeCluster.found();
  const nodes = [cluster.add(), cluster.add(), cluster.add(), cluster.add(BROKER)];
  await cluster.addSegments(2, [1, 2, 3]);
  for (const node of [1, 4]) cluster.machines.get(node).disk.copies.set('orphan.00000000', { bytes: 0 });
  await cluster.start(...nodes);
  const afterMs = await cluster.until(() => copiesOn(cluster, 1) === 2 && copiesOn(cluster, 4) === 0, 4_000_000);
  expect(afterMs).toBeGreaterThan(3_600_000);
}, 240_000);

test('a new node takes replicas until the disks are even, and then nothing moves', async () => {
  const cluster = await started(4, 100, { bytes: 1e8 });
  const added = cluster.add();
  for (const { disk } of cluster.machines.values()) disk.bytesOfNewCopies = 1e8;
  await cluster.start(added);
  await cluster.clock.advance(90_000);
  const copies = [1, 2, 3, 4, 5].map((node) => copiesOn(cluster, node));
  expect(copies.reduce((sum, count) => sum + count)).toBe(300);
  expect(Math.max(...copies) - Math.min(...copies)).toBeLessThanOrEqual(8);
  expect((await cluster.count(() => cluster.clock.advance(60_000))).segmentRows).toBe(0);
});

test('cluster status on a broker shows the disk use of the running journal nodes, and a rebalance', async () => {
  const cluster = await started(3, 1000, { bytes: 1e8 });
  const [added, broker] = [cluster.add(), cluster.add(BROKER)];
  cluster.machines.get(added).disk.bytesOfNewCopies = 1e8;
  const disks = async () => (await cluster.status(broker)).nodes.map(({ disks }) => disks?.[0]);
  await cluster.start(broker);
  await cluster.clock.advance(20_000);
  const use = { instance: 'journal', usedBytes: 1e11, isNearlyFull: false, isPartial: false, isRebalancing: false };
  expect(await disks()).toMatchObject([use, use, use, undefined]);
  await cluster.start(added);
  await cluster.until(async () => (await disks())[3]?.isRebalancing);
  cluster.machines.get(1).disk.capacityBytes = 1e11;
  await cluster.until(async () => (await disks())[0].isNearlyFull);
  cluster.kill(2);
  await cluster.until(async () => (await disks())[1] === undefined);
});

test('nothing moves with rebalance: false', async () => {
  const cluster = await started(3, 100, { bytes: 1e8, rebalance: false });
  await cluster.start(cluster.add());
  await cluster.clock.advance(30_000);
  expect(copiesOn(cluster, 4)).toBe(0);
});
