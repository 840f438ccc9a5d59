import { encodeBatch } from '@robustmq/core';
import { afterEach, expect, test, vi } from 'vitest';
import { DispatchedQueue } from '../../../common/src/queue/dispatched.ts';
import { countReads } from '../../../common/test/count-reads.ts';
import { closeTestNodes, openTestNode } from './test-node.ts';

afterEach(async () => {
  await closeTestNodes();
  vi.restoreAllMocks();
});

const COUNT = 4000;
const BODY_BYTES = 1000;
/** Makes the queue report its bytes. */
const LIMIT = { 'x-max-length-bytes': 1e9 };
const { advance } = DispatchedQueue.prototype;

async function append(shard, count) {
  const records = Array(20).fill({ timestamp: Date.now(), key: null, value: Buffer.alloc(BODY_BYTES) });
  for (let at = 0; at < count; at += 20) await shard.append([encodeBatch(records)]);
}

/** `change` replaces each count before it is stored. */
async function filled(change = (backlog) => backlog) {
  const stored = { to: 0 };
  vi.spyOn(DispatchedQueue.prototype, 'advance').mockImplementation(async function (shard, { backlog, ...rest }) {
    const floor = await advance.call(this, shard, { ...rest, backlog: backlog && change(backlog) });
    stored.to = backlog?.to;
    return floor;
  });
  const node = await openTestNode({ nodeId: 1 });
  const q = await node.declare('q');
  const shard = node.storage.shard(node.storage.topic('q'), 0);
  await append(shard, COUNT);
  const restart = async () => {
    await node.host.close();
    const reads = countReads(shard);
    const again = await (await openTestNode({ world: node.world, nodeId: 1 })).declare('q', LIMIT);
    const { messages, bytes } = await again.queue.counts();
    expect(bytes).toBe(messages * BODY_BYTES);
    return { again, messages, isRead: reads.bytes > 500_000 };
  };
  return { ...node, q, shard, stored, restart };
}

test('after a restart, a partly consumed backlog is counted without reading it', async () => {
  const { q, store, shard, restart } = await filled();
  for (let at = 0; at < 30; at++) {
    const delivery = await q.get();
    if (at % 3 === 0) delivery.settle('ack');
  }
  await store.close();
  await append(shard, 20);
  const { again, ...result } = await restart();
  expect(result).toEqual({ messages: COUNT + 10, isRead: false });
  expect(await again.drain()).toHaveLength(COUNT + 10);
  expect(await again.queue.counts()).toMatchObject({ messages: 0, bytes: 0 });
});

test('after a crash, a backlog that no client has asked about is counted without reading it', async () => {
  const { host, stored, restart } = await filled();
  await expect.poll(() => stored.to, { timeout: 10_000 }).toBeGreaterThan(COUNT - 220);
  host.steps.crashed = true;
  expect(await restart()).toMatchObject({ messages: COUNT, isRead: false });
});

test.each([
  ['release 0.1.1 stored the progress', () => undefined],
  ['the log was replaced', (backlog) => ({ ...backlog, count: 1, anchor: [backlog.anchor[0], 1] })],
  ['the log was shortened', (backlog) => ({ ...backlog, count: 1, to: COUNT + 1 })],
])('a backlog is counted again if %s', async (_, change) => {
  const { q, store, restart } = await filled(change);
  await q.ready();
  await store.close();
  expect(await restart()).toMatchObject({ messages: COUNT, isRead: true });
});

test('messages that retention has removed are not counted', async () => {
  const { q, store, shard, restart } = await filled();
  await q.ready();
  await shard.trim(1000);
  expect(await q.ready()).toBe(COUNT - 1000);
  await store.close();
  await shard.trim(2000);
  expect(await restart()).toMatchObject({ messages: COUNT - 2000 });
});

test('a purge discards the stored count', async () => {
  const { q, host, restart } = await filled();
  await q.queue.counts({ flush: true });
  expect(await q.queue.purge()).toBe(COUNT);
  host.steps.crashed = true;
  expect(await restart()).toMatchObject({ messages: 0 });
});
