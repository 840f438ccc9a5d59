import { systemClock } from '@robustmq/core';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { recordsAt } from '../../../common/src/internal/log.ts';
import { QueueWindow } from '../../../common/src/queue/queue-state.ts';
import { Window } from '../../../common/src/queue/window.ts';
import { AT_LEAST_ONCE, closeTestNodes, deadLetterTo, fields, numbers, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

const textOf = ({ message }, name) => Buffer.from(message.properties.headers?.get(name)?.value ?? '').toString();

async function restart({ host, world }) {
  host.steps.crashed = true;
  await host.close();
  return openTestNode({ world, nodeId: 1 });
}

/** Requeues `count` new messages, each with the header `x-note`, and waits until that is stored. */
async function modified(q, count, noteOf) {
  await q.putAll(numbers(count));
  const deliveries = [];
  while (deliveries.length < count) deliveries.push(await q.get());
  for (const [at, each] of deliveries.entries()) each.settle('requeue', { headers: fields({ 'x-note': noteOf(at) }) });
  await q.held();
}

/** The number of messages whose headers are stored in `__queues`. */
async function storedCount({ storage }) {
  const keys = new Set();
  for (const shard of storage.shards(storage.topic('__queues'))) {
    const offsets = numbers((await shard.offsets()).committed).map(Number);
    for await (const records of recordsAt(shard, offsets, { clock: systemClock, gone() {} }))
      for (const { key, value } of records) {
        const text = Buffer.from(key).toString();
        if (text.startsWith('a\0')) keys[value === null ? 'delete' : 'add'](text);
      }
  }
  return keys.size;
}

test('the headers of a requeued message survive crashes, and later ones are added to them', async () => {
  let node = await openTestNode({ nodeId: 1 });
  await modified(await node.declare('q'), 1, () => 'first');
  for (const details of [{ headers: fields({ 'x-more': 'second' }) }, undefined]) {
    node = await restart(node);
    const q = await node.declare('q');
    const delivery = await q.get();
    expect(textOf(delivery, 'x-note')).toBe('first');
    delivery.settle('requeue', details);
    await q.held();
  }
  const delivery = await (await (await restart(node)).declare('q')).get();
  expect([textOf(delivery, 'x-note'), textOf(delivery, 'x-more')]).toEqual(['first', 'second']);
});

test('headers that exceed one batch together are all stored', async () => {
  const node = await openTestNode({ nodeId: 1 });
  const noteOf = (at) => String(at).padEnd(60_000, '.');
  await modified(await node.declare('q'), 40, noteOf);
  const q = await (await restart(node)).declare('q');
  for (let at = 0; at < 40; at++) expect(textOf(await q.get(), 'x-note')).toBe(noteOf(at));
});

test('a dead letter that waits for its target keeps the headers through a crash', async () => {
  const args = { ...AT_LEAST_ONCE, ...deadLetterTo('dead') };
  const node = await openTestNode({ nodeId: 1 });
  const q = await node.declare('q', args);
  await q.put('a');
  (await q.get()).settle('reject', { headers: fields({ 'x-note': 'why' }) });
  expect(await q.held()).toBe(1);
  const again = await restart(node);
  const dead = await again.declare('dead');
  await (await again.declare('q', args)).ready();
  await expect.poll(() => dead.ready(), { timeout: 10_000 }).toBe(1);
  expect(textOf(await dead.get(), 'x-note')).toBe('why');
  await expect.poll(() => storedCount(again)).toBe(0);
});

test.each([
  ['acknowledged', (_, q) => q.drain()],
  ['purged', (_, q) => q.queue.purge()],
  ['deleted with their queue', ({ store }, q) => store.destroy(q.identity)],
])('the stored headers are removed when the messages are %s', async (_, finish) => {
  const node = await openTestNode({ nodeId: 1 });
  const q = await node.declare('q');
  await modified(q, 250, String);
  expect(await storedCount(node)).toBe(250);
  await finish(node, q);
  await expect.poll(() => storedCount(node), { timeout: 5000 }).toBe(0);
});

test('the headers of a message that was finished just before a crash are removed afterwards', async () => {
  const node = await openTestNode({ nodeId: 1 });
  const q = await node.declare('q');
  await modified(q, 2, String);
  const { remove } = Window.prototype;
  const forgetful = vi.spyOn(QueueWindow.prototype, 'remove').mockImplementation(remove);
  onTestFinished(() => forgetful.mockRestore());
  (await q.get()).settle('ack');
  await q.held();
  expect(await storedCount(node)).toBe(2);
  forgetful.mockRestore();
  const again = await restart(node);
  expect(textOf(await (await again.declare('q')).get(), 'x-note')).toBe('1');
  await expect.poll(() => storedCount(again)).toBe(1);
});

test('in format 1, the headers are kept only in memory', async () => {
  const node = await openTestNode({ nodeId: 1 });
  vi.spyOn(node.storage.placement, 'hasFormat').mockImplementation((format) => format <= 1);
  const q = await node.declare('q');
  await modified(q, 1, () => 'first');
  expect(await storedCount(node)).toBe(0);
  expect(textOf(await q.get(), 'x-note')).toBe('first');
});

test.each([
  ['in a topic', { maxUnacknowledgedBytes: 1 << 20 }, {}],
  ['in memory', { maxQueueMemoryBytes: 1 << 20 }, { node: 1 }],
])('a full queue %s takes headers from a reserve, and then refuses the outcome', async (_, config, identity) => {
  const q = await (await openTestNode({ config })).declare('q', {}, identity);
  await q.putAll(numbers(110).map((body) => body.padEnd(10_000)));
  const count = await q.ready();
  const { got: deliveries, cancel } = await q.consume();
  await expect.poll(() => deliveries.length).toBeGreaterThan(20);
  await cancel();
  const refused = vi.fn();
  const headers = fields({ 'x-note': '.'.repeat(60_000) });
  deliveries[0].settle('requeue', { headers, refused });
  expect(textOf(await q.get(), 'x-note')).toHaveLength(60_000);
  expect(refused).not.toHaveBeenCalled();
  for (const each of deliveries.slice(1, 10)) each.settle('requeue', { headers, refused });
  refused.mockClear();
  deliveries[10].settle('reject', { headers, refused });
  expect(refused).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('no memory'));
  expect(await q.ready()).toBe(count - deliveries.length + 10);
});
