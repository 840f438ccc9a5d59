import { encodeBatch, nodeFileSystem } from '@robustmq/core';
import { expect, test } from 'vitest';
import { append, createSegment, Nodes, nodesOf, until } from './nodes.ts';

const MIB = 1024 * 1024;
const FULL_DISK = { config: { reserveBytes: 64 * MIB }, fs: { ...nodeFileSystem, freeBytes: async () => 60 * MIB } };

test('on full disks, a segment allowed to use the reserve can be written, even after a replica restarts, and copied', async () => {
  const nodes = await Nodes.start();
  for (const node of [1, 2]) await nodes.start(node, FULL_DISK);
  const engine = nodes.engines.get(1);
  await expect(createSegment(engine, 'records')).rejects.toMatchObject({ code: 'DISK_FULL' });

  const options = { base: 0, epoch: 1, config: {}, state: Buffer.alloc(0), mayUseReserve: true };
  const writer = await engine.create('offsets', options);
  await append(writer, 0, 1);
  await nodes.stop(2);
  await nodes.start(2, FULL_DISK);
  await append(writer, 1, 2);
  expect(await writer.seal()).toEqual({ end: 2 });

  async function* batches() {
    yield encodeBatch([{ key: null, value: null, timestamp: 0 }]);
  }
  await engine.ingest('compacted', { ...options, end: 2, uid: 'u' }, batches());
  for (const id of ['offsets', 'compacted']) expect(nodesOf(await nodes.row(id))).toEqual([1, 2]);
});

test('a segment with only the producer state is stored even when consumer state no longer is', async () => {
  const nodes = await Nodes.start();
  const fs = { ...nodeFileSystem, freeBytes: async () => MIB };
  for (const node of [1, 2]) await nodes.start(node, { ...FULL_DISK, fs });
  const engine = nodes.engines.get(1);
  const options = { base: 0, end: 2, uid: 'u', epoch: 1, config: {}, state: Buffer.from('state'), mayUseReserve: true };
  async function* batches(count) {
    if (count > 0) yield encodeBatch([{ key: null, value: null, timestamp: 0 }]);
  }
  await expect(engine.ingest('offsets', options, batches(1))).rejects.toMatchObject({ code: 'DISK_FULL' });
  await engine.ingest('state', options, batches(0));
  expect(nodesOf(await nodes.row('state'))).toEqual([1, 2]);
});

test('with two full disks and the third node down, a takeover copies the acknowledged tail into the reserve', async () => {
  const nodes = await Nodes.start(1, 2, 3);
  const writer = await createSegment(nodes.engines.get(1), 'records');
  const { key, value } = await nodes.meta.get('segment/records');
  await nodes.stop(3);
  await append(writer, 0, 1);
  for (const node of [1, 2]) await nodes.stop(node);
  // as if the writer had died before it could drop node 3 from the segment
  await nodes.meta.commit({ id: 'undo', puts: [{ key, value }] });
  for (const node of [2, 3]) await nodes.start(node, FULL_DISK);
  expect(await nodes.engines.get(2).recover('records', { epoch: 2 })).toMatchObject({ end: 1 });
  expect(nodesOf(await nodes.row('records'))).toEqual([2, 3]);
});

test.each(['was dropped from the segment', 'never had a replica'])(
  'a takeover also uses the reserve of a full node that %s',
  async (history) => {
    const nodes = await Nodes.start(1, 2, 3);
    if (history === 'never had a replica') await nodes.stop(3);
    const writer = await createSegment(nodes.engines.get(1), 'records');
    if (nodes.engines.has(3)) await nodes.stop(3);
    await append(writer, 0, 1);
    await until(async () => expect(nodesOf(await nodes.row('records'))).toEqual([1, 2]));
    await loseWriterAndFillDisks(nodes);
    expect(await nodes.engines.get(2).recover('records', { epoch: 2 })).toMatchObject({ end: 1 });
    expect(nodesOf(await nodes.row('records'))).toEqual([2, 3]);
  },
);

test('a segment that is too large for the reserve is sealed with one copy only if an operator accepts that', async () => {
  const nodes = await Nodes.start(1, 2);
  await writeMiB(nodes, 16);
  await loseWriterAndFillDisks(nodes);
  const engine = nodes.engines.get(2);
  await expect(engine.recover('records', { epoch: 2 })).rejects.toMatchObject({
    code: 'TIMEOUT',
    hint: expect.stringContaining('--accept-loss'),
  });
  expect(await engine.recover('records', { epoch: 2, acceptLoss: true })).toEqual({ end: 16 });
  expect(nodesOf(await nodes.row('records'))).toEqual([2]);
  await nodes.start(1);
  await nodes.settle('records', [1, 2]);
});

test('a larger reserve lets a takeover copy a larger segment', async () => {
  const nodes = await Nodes.start(1, 2);
  await writeMiB(nodes, 20);
  await loseWriterAndFillDisks(nodes, {
    config: { reserveBytes: 128 * MIB },
    fs: { ...nodeFileSystem, freeBytes: async () => 124 * MIB },
  });
  expect(await nodes.engines.get(2).recover('records', { epoch: 2 })).toMatchObject({ end: 20 });
  expect(nodesOf(await nodes.row('records'))).toEqual([2, 3]);
});

async function writeMiB(nodes, count) {
  const writer = await createSegment(nodes.engines.get(1), 'records');
  const record = { key: null, value: Buffer.alloc(MIB), timestamp: 0 };
  for (let base = 0; base < count; base++) await writer.append([encodeBatch([record], { baseOffset: base })], { base });
}

async function loseWriterAndFillDisks(nodes, disk = FULL_DISK) {
  for (const node of [1, 2]) await nodes.stop(node);
  for (const node of [2, 3]) await nodes.start(node, disk);
}
