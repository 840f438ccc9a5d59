import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { encodeBatch } from '@robustmq/core';
import { expect, test } from 'vitest';
import { append, createSegment, Nodes, nodesOf, read, until } from './nodes.ts';

/** Starts or restarts nodes 1, 2, ... on the machines that the letters name. */
async function startOn(all, machines, config = {}) {
  for (const [at, machine] of [...machines].entries()) {
    if (all.engines.has(at + 1)) await all.stop(at + 1);
    await all.start(at + 1, { machine, config });
  }
  return all;
}

async function writeSealed(all, id) {
  const writer = await createSegment(all.engines.get(1), id);
  await append(writer, 0, 10);
  await writer.seal();
}

test('while a machine is down, segments lack a replica rather than get two on another machine', async () => {
  const all = await startOn(await Nodes.start(), 'xyzx', { replaceAfterMs: 1 });
  await writeSealed(all, 'old');
  await all.settle('old', [1, 2, 3]);
  await all.stop(3);
  await writeSealed(all, 'new');
  for (let round = 0; round < 3; round++) await all.maintain();
  expect(nodesOf(await all.row('new'))).toEqual([1, 2]);
  await all.start(5, { machine: 'w', config: { replaceAfterMs: 1 } });
  await all.settle('new', [1, 2, 5]);
  await all.settle('old', [1, 2, 3, 5]);
});

test('a takeover completes its quorum on another machine, and names the nodes that could help', async () => {
  const all = await startOn(await Nodes.start(), 'xyx');
  await append(await createSegment(all.engines.get(1), 's'), 0, 10);
  await all.stop(2);
  const recover = (epoch) => all.engines.get(3).recover('s', { epoch });
  await expect(recover(2)).rejects.toMatchObject({
    code: 'TIMEOUT',
    hint: expect.stringMatching(/^Start nodes 2 again/),
  });
  await all.start(4, { machine: 'y' });
  expect(await recover(3)).toEqual({ end: 10 });
  expect(nodesOf(await all.row('s'))).toEqual([1, 4]);
});

test('on one machine a segment has one replica, and a larger explicit quorum is refused', async () => {
  const all = await startOn(await Nodes.start(), 'xxx');
  await writeSealed(all, 's');
  expect(await all.row('s')).toMatchObject({ replicas: [{ node: 1 }], quorum: 1 });
  await expect(createSegment(all.engines.get(1), 't', { config: { quorum: 2 } })).rejects.toMatchObject({
    code: 'NOT_SUPPORTED',
    hint: expect.stringContaining('node.machine'),
  });
});

test('a broker deletes the segment that it has staged, although all journal nodes are on one machine', async () => {
  const all = await startOn(await Nodes.start(), 'xx');
  const broker = await all.start(3, { machine: 'x', roles: ['broker'] });
  const batch = encodeBatch([{ key: null, value: Buffer.from('record 0'), timestamp: 0 }]);
  await broker.ingest('t', { base: 0, end: 1, epoch: 1, uid: 'u', state: Buffer.alloc(0) }, [batch]);
  const staged = async () => (await readdir(join(all.dirOf(3), 'segments'))).filter((name) => name.endsWith('.log'));
  expect(await staged()).toHaveLength(1);
  await until(async () => {
    await all.maintain();
    expect(await staged()).toEqual([]);
  });
  expect(await read(broker, 't')).toBe(1);
});

test('existing replicas move when machines are named, but stay if all nodes have the same name', async () => {
  const all = await Nodes.start(1, 2, 3);
  await writeSealed(all, 's');
  await all.settle('s', [1, 2, 3]);
  await startOn(all, 'xxx');
  for (let round = 0; round < 3; round++) await all.maintain();
  // a restart waits for the maintenance in progress
  await startOn(all, 'xxx');
  expect(nodesOf(await all.row('s'))).toEqual([1, 2, 3]);
  await all.start(4, { machine: 'z' });
  await all.start(5, { machine: 'y' });
  await all.settle('s', [expect.any(Number), 4, 5]);
  expect(await read(all.engines.get(1), 's')).toBe(10);
});
