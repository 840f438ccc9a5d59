import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeBatch } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { ensembleOf } from '../src/placement.ts';
import { throttle } from '../src/upkeep/throttle.ts';
import { append, createSegment, Nodes, nodesOf, read, until } from './nodes.ts';

test('an ensemble has a disk in each zone, and the disks in a zone share its load', () => {
  const members = [...'aaabbc'].map((zone, node) => ({ node, zone, storage: '', isJournal: true, presence: 'up' }));
  const load = members.map(() => 0);
  for (let seq = 0; seq < 3000; seq++) {
    const ensemble = ensembleOf(`topic-0-${seq}`, { replicas: [], wanted: 3 }, members);
    expect(ensemble.map(({ zone }) => zone).toSorted()).toEqual([...'abc']);
    for (const { node } of ensemble) load[node]++;
  }
  expect(load.map((count) => Math.round(count / 250) * 250)).toEqual([1000, 1000, 1000, 1500, 1500, 3000]);
});

test('a new segment is spread across zones, and uses fewer only while one is down', async () => {
  const all = await Nodes.start();
  for (const [at, zone] of [...'aab'].entries()) await all.start(at + 1, { zone });
  const config = { replicas: 2 };
  for (const id of 'stuv') {
    await createSegment(all.engines.get(1), id, { config });
    expect(nodesOf(await all.row(id))).toEqual([1, 3]);
  }
  await all.stop(3);
  await append(await createSegment(all.engines.get(1), 'w', { config }), 0, 3);
  expect(nodesOf(await all.row('w'))).toEqual([1, 2]);
  await all.start(3, { zone: 'b' });
  await all.settle('w', [expect.any(Number), 3]);
}, 120_000);

test('nodes without the journal role write, read, ingest and take over, but store no copy', async () => {
  const all = await Nodes.start(1, 2);
  const [one, other] = [await all.start(4, { roles: ['broker'] }), await all.start(5, { roles: ['broker'] })];
  const writer = await createSegment(one, 's');
  await append(writer, 0, 20);
  expect(await writer.read(5, { maxBytes: 100_000 })).toMatchObject({ next: 20 });
  expect(await writer.offsetForTimestamp(7)).toBe(7);
  expect(await other.recover('s', { epoch: 2 })).toEqual({ end: 20 });
  await expect(append(writer, 20, 21)).rejects.toMatchObject({ code: 'FENCED' });
  expect(await read(other, 's')).toBe(20);
  const batch = encodeBatch([{ key: null, value: Buffer.from('record 0'), timestamp: 0 }]);
  await one.ingest('t', { base: 0, end: 1, epoch: 1, uid: 'u', state: Buffer.alloc(0) }, [batch]);
  for (const id of 'st') expect(nodesOf(await all.row(id))).toEqual([1, 2]);
  expect(await read(other, 't')).toBe(1);
});

test('a drained node gets no new copies, and keeps those it has until another node can take them', async () => {
  const all = await Nodes.start(1, 2, 3);
  await append(await createSegment(all.engines.get(1), 'old'), 0, 10);
  all.draining.add(3);
  await all.maintain();
  await createSegment(all.engines.get(3), 'new');
  expect([nodesOf(await all.row('old')), nodesOf(await all.row('new'))]).toEqual([
    [1, 2, 3],
    [1, 2],
  ]);
  await all.start(4);
  await all.settle('old', [1, 2, 4]);
  for (const node of [1, 2, 3]) await all.stop(node);
  expect(await read(all.engines.get(4), 'old')).toBe(10);
}, 120_000);

test('a sealed writer can still read after all its copies have moved', async () => {
  const all = await Nodes.start(1);
  const writer = await createSegment(await all.start(3, { roles: ['broker'] }), 's', { config: { replicas: 1 } });
  await append(writer, 0, 10);
  await writer.seal();
  await all.start(2);
  all.draining.add(1);
  await all.settle('s', [2]);
  await all.stop(1);
  expect(await writer.read(0, { maxBytes: 100_000 })).toMatchObject({ next: 10 });
}, 120_000);

test('the copies of a node that stays down are recreated on another', async () => {
  const all = await Nodes.start(1, 2, 3);
  const writer = await createSegment(all.engines.get(1), 's');
  await append(writer, 0, 10);
  await writer.seal();
  await all.settle('s', [1, 2, 3]);
  await all.stop(3);
  await all.start(4, { config: { replaceAfterMs: 1 } });
  await all.settle('s', [1, 2, 3, 4]);
}, 120_000);

test('no copy is dropped in favour of a damaged one', async () => {
  const all = await Nodes.start(1, 2);
  const writer = await createSegment(all.engines.get(1), 's');
  await append(writer, 0, 10);
  await writer.seal();
  await all.damage(1);
  all.draining.add(2);
  all.alter({ replicas: 1 });
  await all.settle('s', [1]);
  await all.stop(2);
  expect(await read(all.engines.get(1), 's')).toBe(10);
}, 120_000);

test('an added node takes replicas from the others, across a restart, and every segment keeps its zones', async () => {
  const all = await Nodes.start();
  const config = { rebalanceThresholdBytes: 1 };
  for (const [at, zone] of [...'abc'].entries()) await all.start(at + 1, { zone, config });
  const ids = [...'stuvwxyz'];
  for (const id of ids) {
    const writer = await createSegment(all.engines.get(1), id);
    await append(writer, 0, 5);
    await writer.seal();
    await all.settle(id, [1, 2, 3]);
  }
  // a small segment is only in the WAL until the node stops
  await all.stop(1);
  await all.start(1, { zone: 'a', config });
  const filesOn = async (node) =>
    (await readdir(join(all.dirOf(node), 'segments'))).filter((name) => name.endsWith('.log')).length;
  const placements = () => Promise.all(ids.map(async (id) => nodesOf(await all.row(id)).join()));
  await all.start(4, { zone: 'a', config });
  await until(async () => {
    await all.maintain();
    expect(await filesOn(4)).toBeGreaterThan(0);
  });
  await all.stop(4);
  await all.start(4, { zone: 'a', config });
  await until(async () => {
    await all.maintain();
    // free space on the shared file system varies between two measurements, which decides a tie
    const moved = (await placements()).filter((nodes) => nodes === '2,3,4').length;
    expect([3, 4]).toContain(moved);
    expect([await filesOn(1), await filesOn(4)]).toEqual([8 - moved, moved]);
  });
  expect(new Set(await placements())).toEqual(new Set(['1,2,3', '2,3,4']));
  for (const node of [2, 3]) await all.stop(node);
  for (const id of ids) expect(await read(all.engines.get(4), id)).toBe(5);
}, 120_000);

test('back-fill respects its rate limit, and halves it while appends are slow', async () => {
  const clock = new VirtualClock();
  let syncMs = 5;
  const { signal } = new AbortController();
  const pace = throttle({
    clock,
    signal,
    bytesPerSecond: 1000,
    slowAppendMs: 20,
    synced: () => sleep({ clock }, syncMs),
  });
  const took = [];
  for (syncMs of [5, 30, 5]) {
    const began = clock.monotonic();
    void pace(100).then(() => took.push(clock.monotonic() - began));
    await clock.advance(2000);
  }
  expect(took).toEqual([100, 200, 100]);
});

test('a node that has just joined gets a copy of the next segment', async () => {
  const all = await Nodes.start(1, 2);
  await createSegment(all.engines.get(1), 'before');
  await all.start(3);
  await createSegment(all.engines.get(1), 'after');
  expect(nodesOf(await all.row('after'))).toEqual([1, 2, 3]);
});
