import { readFile, rm } from 'node:fs/promises';
import { expect, test, vi } from 'vitest';
import { RemoteReplica } from '../src/replica/remote-replica.ts';
import { append, createSegment, Nodes, nodesOf, read, until } from './nodes.ts';

test('a segment has three replicas and continues with two when a node stops; the next segment has three again', async () => {
  const all = await Nodes.start(1, 2, 3);
  const writer = await createSegment(all.engines.get(1), 's1');
  await append(writer, 0, 10);
  expect(nodesOf(await all.row('s1'))).toEqual([1, 2, 3]);
  await all.stop(3);
  await append(writer, 10, 20);
  await until(async () => expect(nodesOf(await all.row('s1'))).toEqual([1, 2]));
  await append(writer, 20, 30);
  await all.start(3);
  await all.maintain();
  await expect(append(writer, 30, 31)).rejects.toMatchObject({ code: 'SEGMENT_MUST_ROLL', outcome: 'none' });
  expect(await writer.seal()).toEqual({ end: 30 });
  await append(await createSegment(all.engines.get(1), 's2', { base: 30 }), 30, 31);
  expect(nodesOf(await all.row('s2'))).toEqual([1, 2, 3]);
  await all.settle('s1', [1, 2, 3]);
  await all.stop(1);
  await all.stop(2);
  expect(await read(all.engines.get(3), 's1')).toBe(30);
}, 120_000);

test('an idle open segment is replicated once more nodes are available', async () => {
  const all = await Nodes.start(1);
  const writer = await createSegment(all.engines.get(1), 's');
  await append(writer, 0, 5);
  for (const node of [2, 3]) await all.start(node);
  // new nodes are discovered after a delay
  await all.settle('s', [1, 2, 3]);
  await expect(append(writer, 5, 6)).rejects.toMatchObject({ code: 'SEGMENT_MUST_ROLL', outcome: 'none' });
  expect(await writer.seal()).toEqual({ end: 5 });
}, 120_000);

test("another node takes over a dead node's open segment with all acknowledged records", async () => {
  const all = await Nodes.start(1, 2, 3);
  await append(await createSegment(all.engines.get(1), 's'), 0, 50);
  await all.stop(1);
  const { end } = await all.engines.get(2).recover('s', { epoch: 2 });
  expect(end).toBe(50);
  expect(await read(all.engines.get(3), 's')).toBe(50);
  await all.stop(3);
  await expect(createSegment(all.engines.get(2), 't')).rejects.toMatchObject({ code: 'NODE_DOWN', outcome: 'none' });
});

test('a segment with one replica down and the other wiped waits, and loses nothing', async () => {
  const all = await Nodes.start(1, 2);
  const writer = await createSegment(all.engines.get(1), 's');
  await append(writer, 0, 10);
  await all.stop(2);
  // stored only on node 1, and never acknowledged
  append(writer, 10, 11).catch(() => {});
  await expect(all.engines.get(1).recover('s', { epoch: 2 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  await all.wipe(1);
  await expect(all.engines.get(1).recover('s', { epoch: 3 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  await all.start(2);
  expect(await all.engines.get(1).recover('s', { epoch: 4 })).toEqual({ end: 10 });
  expect(nodesOf(await all.row('s'))).toEqual([1, 2]);
  // the same applies once it is sealed
  await all.stop(2);
  await all.wipe(1);
  await expect(read(all.engines.get(1), 's')).rejects.toMatchObject({ code: 'NODE_DOWN' });
  await all.start(2);
  expect(await read(all.engines.get(1), 's')).toBe(10);
});

test('a wiped disk is refilled, and a damaged copy is bypassed and repaired', async () => {
  const all = await Nodes.start(1, 2, 3);
  const writer = await createSegment(all.engines.get(1), 's');
  await append(writer, 0, 40);
  await writer.seal();
  await all.wipe(2);
  expect(all.logged).toContain('the disk was wiped or replaced: its copies will be restored from other nodes');
  const before = await all.row('s');
  await until(async () => {
    await all.maintain();
    const { replicas } = await all.row('s');
    expect(replicas).toHaveLength(3);
    expect(replicas).not.toEqual(before.replicas);
  });

  const { log, bytes } = await all.damage(3);
  const engine = all.engines.get(3);
  expect(await read(engine, 's')).toBe(40);
  await until(async () => {
    await all.maintain();
    expect((await readFile(log).catch(() => bytes)).equals(bytes)).toBe(false);
    expect((await all.row('s')).replicas).toHaveLength(3);
  });
}, 120_000);

test('a single node keeps one copy, warns and refuses larger quorums; its data is replicated once it joins a cluster', async () => {
  const all = await Nodes.start();
  const alone = await all.start(1, { isAlone: true });
  expect(all.logged).toEqual([
    'there is one node: data on this engine is not replicated until the node joins a cluster',
  ]);
  const writer = await createSegment(alone, 's');
  await append(writer, 0, 5);
  await writer.seal();
  await expect(createSegment(alone, 't', { config: { quorum: 2 } })).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  await all.stop(1);
  for (const node of [1, 2, 3]) await all.start(node);
  await all.settle('s', [1, 2, 3]);
}, 120_000);

test('a single node refuses an empty disk in place of its own', async () => {
  const all = await Nodes.start();
  await all.start(1, { isAlone: true });
  await all.stop(1);
  await rm(all.dirOf(1), { recursive: true });
  await expect(all.start(1, { isAlone: true })).rejects.toMatchObject({ code: 'INSTANCE_CHANGED' });
});

test('a segment with two replicas does not wait long for a dead one when a third node is available', async () => {
  const all = await Nodes.start(1, 2, 3);
  await all.stop(3);
  const writer = await createSegment(all.engines.get(1), 's');
  const other = await createSegment(all.engines.get(1), 'other');
  await append(writer, 0, 5);
  await all.start(3);
  await all.stop(2);
  await expect(append(writer, 5, 6)).rejects.toThrow(/node 2 has not responded for 1000 ms/);
  // the next segment does not wait for the same node again
  const tries = vi.spyOn(RemoteReplica.prototype, 'append');
  await expect(append(other, 0, 1)).rejects.toThrow(/node 2 has not responded/);
  expect(tries.mock.calls.length).toBeLessThan(5);
  tries.mockRestore();
  // new segments share one listing of the nodes
  const lists = vi.spyOn(all.meta, 'list');
  await Promise.all(['a', 'b', 'c', 'd'].map((id) => createSegment(all.engines.get(1), id)));
  expect(lists.mock.calls.filter(([{ prefix }]) => prefix === 'node/')).toHaveLength(1);
  expect(await all.engines.get(1).recover('s', { epoch: 2 })).toMatchObject({ end: 6 });
  expect(nodesOf(await all.row('s'))).toEqual([1, 3]);
}, 120_000);
