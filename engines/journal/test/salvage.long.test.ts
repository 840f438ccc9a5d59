import { expect, test } from 'vitest';
import { append, createSegment, Nodes, read } from './nodes.ts';

const ACCEPT_LOSS = { epoch: 2, acceptLoss: true };

async function startNodesWithRecords() {
  const nodes = await Nodes.start(1, 2, 3);
  await append(await createSegment(nodes.engines.get(1), 's'), 0, 5);
  return nodes;
}

test('the last copy of an open segment is kept when the loss is accepted, and is never reported as complete', async () => {
  const nodes = await startNodesWithRecords();
  await nodes.stop(1);
  for (const node of [2, 3]) await nodes.wipe(node);
  const engine = nodes.engines.get(2);
  await expect(engine.recover('s', ACCEPT_LOSS)).rejects.toMatchObject({ code: 'TIMEOUT' });
  await nodes.start(1);
  for (const _time of ['first', 'after a crash of core']) {
    await expect(engine.recover('s', { epoch: 2 })).rejects.toMatchObject({ code: 'SEGMENT_LOST' });
    expect(await engine.recover('s', ACCEPT_LOSS)).toEqual({ end: 5, mayBeShort: true });
    await nodes.settle('s', [1, 2, 3]);
  }
  expect(await read(engine, 's')).toBe(5);
}, 120_000);

test('no loss is accepted while the other copies may return', async () => {
  const nodes = await startNodesWithRecords();
  for (const node of [1, 2]) await nodes.stop(node);
  const engine = nodes.engines.get(3);
  await expect(engine.recover('s', ACCEPT_LOSS)).rejects.toMatchObject({ code: 'TIMEOUT' });
  for (const node of [1, 2]) await nodes.start(node);
  expect(await engine.recover('s', ACCEPT_LOSS)).toEqual({ end: 5 });
}, 120_000);
