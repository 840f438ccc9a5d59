import { cp, rm } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { RemoteReplica } from '../src/replica/remote-replica.ts';
import { append, createSegment, Nodes, read, until } from './nodes.ts';

const CONFIGS = { revision: 0, of: () => undefined };

/**
 * Backs up the node's directory.
 * @returns a function that stops the node and restores the backup
 */
async function backUp(nodes, node) {
  const dir = nodes.dirOf(node);
  await nodes.stop(node);
  await cp(dir, `${dir}.backup`, { recursive: true });
  await nodes.start(node);
  return async () => {
    await nodes.stop(node);
    await rm(dir, { recursive: true });
    await cp(`${dir}.backup`, dir, { recursive: true });
  };
}

/**
 * Waits until every replica has the segment up to `end`. A replica that lags when its node stops is removed from the
 * row.
 */
async function waitUntilReplicated(nodes, id, end) {
  const { copy, replicas } = await nodes.row(id);
  for (const { node, storage } of replicas) {
    const signal = new AbortController().signal;
    const call = (service, parts, options) => nodes.network.of(1).call(node, service, Buffer.concat(parts), options);
    const replica = new RemoteReplica({ call, service: 'journal.journal', signal });
    await until(() => replica.verify({ copy, storage }, { base: 0, end }));
  }
}

async function unverifiedOf(engine) {
  const found = [];
  for await (const { unverified } of engine.replication.segments(CONFIGS)) found.push(...unverified);
  return found;
}

test('a restored disk does not decide the segment end, even after another restart', async () => {
  const nodes = await Nodes.start(1, 2, 3);
  const writer = await createSegment(nodes.engines.get(1), 's');
  await append(writer, 0, 10);
  await waitUntilReplicated(nodes, 's', 10);
  const restore = await backUp(nodes, 2);
  await append(writer, 10, 11);
  await nodes.stop(3);
  await append(writer, 11, 20);
  await nodes.stop(1);
  await restore();
  await nodes.start(2);
  await nodes.stop(2);
  await nodes.start(2);
  const third = await nodes.start(3);
  await expect(third.recover('s', { epoch: 2 })).rejects.toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining('node 2 was restored from a backup'),
  });
  expect(await unverifiedOf(third)).toEqual([2]);

  await nodes.start(1);
  expect(await third.recover('s', { epoch: 3 })).toMatchObject({ end: 20 });
  await nodes.settle('s', [1, 2, 3]);
  await until(async () => {
    await nodes.maintain();
    expect(await unverifiedOf(third)).toEqual([]);
  });
  for (const node of [1, 3]) await nodes.stop(node);
  expect(await read(nodes.engines.get(2), 's')).toBe(20);
});

test('a restored disk plus a wiped one requires an operator to accept the loss', async () => {
  const nodes = await Nodes.start(1, 2, 3);
  const writer = await createSegment(nodes.engines.get(1), 's');
  await append(writer, 0, 10);
  await waitUntilReplicated(nodes, 's', 10);
  const restore = await backUp(nodes, 2);
  await restore();
  await nodes.start(2);
  await nodes.wipe(1);
  const third = nodes.engines.get(3);
  await expect(third.recover('s', { epoch: 2 })).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
  expect(await third.recover('s', { epoch: 3, acceptLoss: true })).toMatchObject({ end: 10, mayBeShort: true });
});

test('a restored disk receives its missing segments, including an idle open one', async () => {
  const nodes = await Nodes.start(1, 2, 3);
  const restore = await backUp(nodes, 2);
  const sealed = await createSegment(nodes.engines.get(1), 'sealed');
  await append(sealed, 0, 10);
  await sealed.seal();
  await append(await createSegment(nodes.engines.get(1), 'open'), 0, 5);
  await waitUntilReplicated(nodes, 'open', 5);
  await restore();
  const restored = await nodes.start(2);
  await until(async () => {
    await nodes.maintain();
    expect(await unverifiedOf(restored)).toEqual([]);
  });
  for (const id of ['sealed', 'open']) await nodes.settle(id, [1, 2, 3]);
  for (const node of [1, 3]) await nodes.stop(node);
  expect([await read(restored, 'sealed'), await read(restored, 'open')]).toEqual([10, 5]);
});

test('three restored disks that start together need no operator', async () => {
  const nodes = await Nodes.start(1, 2, 3);
  await append(await createSegment(nodes.engines.get(1), 's'), 0, 10);
  await waitUntilReplicated(nodes, 's', 10);
  for (const node of [1, 2, 3]) await (await backUp(nodes, node))();
  for (const node of [1, 2, 3]) await nodes.start(node);
  expect(await nodes.engines.get(2).recover('s', { epoch: 2 })).toEqual({ end: 10 });
});

test('a standalone node with a restored disk only logs a warning', async () => {
  const nodes = await Nodes.start();
  await append(await createSegment(await nodes.start(1, { isAlone: true }), 's'), 0, 10);
  await (await backUp(nodes, 1))();
  const engine = await nodes.start(1, { isAlone: true });
  expect(nodes.logged).toContainEqual(expect.stringContaining('directory is a copy'));
  expect(await engine.recover('s', { epoch: 2 })).toEqual({ end: 10 });
});
