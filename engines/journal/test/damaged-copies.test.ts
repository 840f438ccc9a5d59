import { expect, test } from 'vitest';
import { LargeCluster } from './large-cluster.ts';
import { append, createSegment } from './nodes.ts';
import { flipFirstBatch } from './sim/disk.ts';

const copiesOn = (cluster, node) => [...cluster.machines.get(node).disk.copies.values()];

async function writeSegment(cluster, node, id) {
  const writer = await cluster.finish(createSegment(cluster.machines.get(node).engine, id));
  await cluster.finish(append(writer, 0, 3));
  return writer;
}

test('a damaged copy that a read of the open segment finds is repaired after the seal', async () => {
  const cluster = await LargeCluster.found();
  await cluster.start(cluster.add(), cluster.add(), cluster.add(), cluster.add({ roles: ['broker'] }));
  const writer = await writeSegment(cluster, 4, 's');
  const [one, two, three] = [1, 2, 3].map((node) => copiesOn(cluster, node)[0]);
  // damage all copies during the read, so that it reaches node 1 in any order
  for (const copy of [one, two, three]) flipFirstBatch(copy);
  await expect(cluster.finish(writer.read(0, { maxBytes: 1000 }))).rejects.toMatchObject({ code: 'CORRUPT' });
  for (const copy of [two, three]) flipFirstBatch(copy);
  await cluster.clock.advance(20_000);
  await cluster.finish(writer.seal());
  await cluster.clock.advance(20_000);
  expect(copiesOn(cluster, 1)[0].batches).toEqual(two.batches);
});

test('a replica is not moved to a disk that damages it', async () => {
  const cluster = await LargeCluster.found({ rebalanceThresholdBytes: 1 });
  await cluster.start(cluster.add(), cluster.add(), cluster.add());
  for (const id of 'stuv') await cluster.finish((await writeSegment(cluster, 1, id)).seal());
  const { copies } = cluster.machines.get(cluster.add()).disk;
  let damaged = 0;
  copies.set = (name, copy) => {
    flipFirstBatch(copy);
    damaged++;
    return Map.prototype.set.call(copies, name, copy);
  };
  await cluster.start(4);
  const { replication } = cluster.machines.get(1).engine;
  // check throughout, because a wrong move would be repaired a few seconds later
  for (let step = 0; step < 150; step++) {
    await cluster.clock.advance(200);
    const segments = await Array.fromAsync(replication.segments({ revision: 0, of: () => undefined }));
    expect(segments.map(({ nodes }) => nodes)).toEqual(Array(4).fill([1, 2, 3]));
  }
  expect(damaged).toBeGreaterThan(0);
  expect([1, 2, 3].map((node) => copiesOn(cluster, node).length)).toEqual([4, 4, 4]);
});
