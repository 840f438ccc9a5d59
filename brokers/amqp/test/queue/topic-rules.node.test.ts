/** Tests how a queue's rules interact with its topic's settings and with other writers. */

import { encodeBatch } from '@robustmq/core';
import { DEFAULT_MESSAGE_BYTES, getTopicHold, holdAnnotations } from '@robustmq/core/internal/settings';
import { afterEach, expect, test } from 'vitest';
import { closeTestNodes, openStoreOn, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

const REJECT = { 'x-overflow': 'reject-publish' };
const batchOf = (values, options = {}, headers = []) => [
  encodeBatch(
    [...values].map((value) => ({ key: null, value: Buffer.from(value), timestamp: Date.now(), headers })),
    options,
  ),
];
const codeOf = (appended) =>
  appended.then(
    () => 'stored',
    ({ code }) => code,
  );

test("an existing topic's retention and expiry apply only to acknowledged messages until the queue is deleted", async () => {
  const { declare, storage, store } = await openTestNode({
    config: { keepAcknowledgedMs: 0 },
    tuning: { maintenanceIntervalMs: 10 },
  });
  const before = await storage.createTopic('q', { overrides: { retention: { ms: 1 }, messageTtlMs: 0 } });
  const shard = storage.shard(before, 0);
  const logStart = async () => (await shard.offsets()).logStart;
  const q = await declare('q');
  expect(storage.topic('q').settings).toEqual(before.settings);
  await q.put('a');
  (await q.get()).settle('ack');
  await expect.poll(logStart).toBe(1);
  await q.putAll('bc');
  await expect.poll(async () => (await shard.segments()).some(({ end }) => end === 3)).toBe(true);
  expect([await q.ready(), await logStart()]).toEqual([2, 1]);
  await store.destroy(q.identity);
  expect(storage.topic('q')).toEqual(before);
  await expect.poll(logStart).toBe(3);
});

test("a stream delivers its messages regardless of an existing topic's settings", async () => {
  const { declare, storage } = await openTestNode();
  await storage.createTopic('s', { overrides: { retention: { ms: 1000 }, messageTtlMs: 0 } });
  const stream = await declare('s', { 'x-queue-type': 'stream', 'x-max-age': '1h' });
  expect(getTopicHold(storage.topic('s')).retention).toEqual({ ms: 3_600_000, bytes: -1 });
  await stream.put('a', { expiration: '0' });
  await expect.poll((await stream.consume({ args: { 'x-stream-offset': 'first' } })).bodies).toEqual(['a']);
});

test('the topic of a queue from an earlier release gets a retention hold, and the larger message size limit unless one was set', async () => {
  const { storage, store } = await openTestNode({ defaults: { maxMessageBytes: DEFAULT_MESSAGE_BYTES } });
  const open = async (name, overrides, args = new Map()) => {
    await storage.createTopic(name, { overrides });
    store.open({ name, id: name, vhost: '/', durable: true, arguments: args });
    await expect.poll(() => getTopicHold(storage.topic(name))?.id).toBe(name);
    return storage.topic(name);
  };
  const old = await open('old', { annotations: { 'amqp.queue': 'old' } });
  expect(old.settings.maxMessageBytes).toBe(16 * 2 ** 20);
  const limited = await open('limited', { maxMessageBytes: 5000, annotations: { 'amqp.queue': 'limited' } });
  expect(limited.settings.maxMessageBytes).toBe(5000);
  await open('stream', {}, new Map([['x-queue-type', { type: 'S', value: Buffer.from('stream') }]]));
  const saved = JSON.stringify({ queue: 'suspended', ms: 9000, bytes: -1, own: { ms: 9000, bytes: null } });
  const suspended = await open('suspended', {
    retention: { ms: -1, bytes: -1 },
    annotations: { 'amqp.suspended-retention': saved },
  });
  expect(suspended.settings).toMatchObject({ retention: { ms: 9000 }, maxMessageBytes: DEFAULT_MESSAGE_BYTES });
  expect(Object.keys(suspended.annotations)).toEqual(['robust.hold', 'robust.durable']);
});

test.each(['classic', 'stream'])("an earlier release's hold learns what an archive keeps: %s", async (type) => {
  const { storage, store } = await openTestNode();
  const hold = { id: 'q', name: 'q', ...(type === 'stream' && { retention: { ms: -1, bytes: -1 } }) };
  await storage.createTopic('q', { overrides: { annotations: { 'amqp.queue': 'q', ...holdAnnotations(hold) } } });
  const args = new Map([['x-queue-type', { type: 'S', value: Buffer.from(type) }]]);
  store.open({ name: 'q', id: 'q', vhost: '/', durable: true, arguments: args });
  await expect
    .poll(() => getTopicHold(storage.topic('q')))
    .toEqual({ ...hold, keeps: expect.arrayContaining(['amqp.queue']) });
});

test.each([
  ['x-max-length', 3, ['a', 'b', 'c', 'd', 'e']],
  ['x-max-length-bytes', 7, ['aa', 'bb', 'cc', 'dd', 'ee']],
])('concurrent appends fill a queue exactly to its %s', async (limit, value, bodies) => {
  const { declare, storage } = await openTestNode();
  const q = await declare('q', { ...REJECT, [limit]: value });
  const shard = storage.shard(storage.topic('q'), 0);
  const codes = await Promise.all(bodies.map((body) => codeOf(shard.append(batchOf([body], { codec: 'gzip' })))));
  expect(codes).toEqual(['stored', 'stored', 'stored', 'QUEUE_FULL', 'QUEUE_FULL']);
  expect(await q.drain()).toEqual(bodies.slice(0, 3));
});

test('messages in open transactions count toward the length limit, and a full queue still recognizes a duplicate batch', async () => {
  const { declare, storage } = await openTestNode();
  await declare('q', { ...REJECT, 'x-max-length': 2 });
  const shard = storage.shard(storage.topic('q'), 0);
  const send = (values, sequence) =>
    shard.append(batchOf(values, { producer: { id: 7, epoch: 0, sequence }, transactional: true }));
  await send('ab', 0);
  expect(await codeOf(send('c', 2))).toBe('QUEUE_FULL');
  expect(await send('ab', 0)).toMatchObject({ base: 0, duplicate: true });
  await shard.endTransaction({ producerId: 7, producerEpoch: 0, outcome: 'abort' });
  expect(await codeOf(shard.append(batchOf('de')))).toBe('stored');
});

test('the topic of a length-limited queue rejects appends until AMQP has started, and has no limit once the queue is deleted', async () => {
  const first = await openTestNode();
  await first.storage.createTopic('q');
  const { identity } = await first.declare('q', { ...REJECT, 'x-max-length': 1 });
  await first.store.close();
  await first.host.close();
  const { storage } = (await first.world.host({ nodeId: 1 })).node;
  const shard = storage.shard(storage.topic('q'), 0);
  await expect(shard.append(batchOf('a'))).rejects.toMatchObject({ code: 'NODE_DOWN', retryable: true });
  await openStoreOn({ storage, node: { id: 1 } }).store.destroy(identity);
  expect(await codeOf(shard.append(batchOf('ab')))).toBe('stored');
});

test("a deleted queue's claim on its topic is released, but the claims of new queues and of another broker's queues are kept", async () => {
  const { storage } = await openTestNode();
  const [own, other] = ['own', 'other'].map((instance) => openStoreOn({ storage, node: { id: 1 }, instance }));
  const before = await storage.createTopic('gone');
  for (const name of ['kept', 'foreign', 'new', 'again']) await storage.createTopic(name);
  const { queue } = await own.declare('gone', { ...REJECT, 'x-max-length': 1 });
  await own.declare('kept');
  await other.declare('foreign');
  // When a node on release 015ad3f6 deletes a queue, an upgraded node only closes the queue.
  queue.close();
  (await own.declare('again')).queue.close();
  const shard = storage.shard(before, 0);
  expect(await codeOf(shard.append(batchOf('ab')))).toBe('NODE_DOWN');
  await own.store.releaseAbandoned(async () => {
    await own.declare('new');
    await own.declare('again', {}, { id: 'second' });
    return new Set(['kept']);
  });
  expect(storage.topic('gone')).toEqual(before);
  expect(await codeOf(shard.append(batchOf('ab')))).toBe('stored');
  const holders = ['kept', 'foreign', 'new', 'again'].map((name) => getTopicHold(storage.topic(name))?.id);
  expect(holders).toEqual(['kept', 'foreign', 'new', 'second']);
});

test('a record is accepted only by the shard for its priority', async () => {
  const { declare, storage } = await openTestNode();
  const q = await declare('q', { 'x-max-priority': 2 });
  const send = (index, body, priority) => {
    const headers = priority === undefined ? [] : [{ key: 'robust.amqp.priority', value: Buffer.from(priority) }];
    return codeOf(storage.shard(storage.topic('q'), index).append(batchOf(body, {}, headers)));
  };
  expect([await send(2, 'x'), await send(0, 'x', '1')]).toEqual(['PRIORITY_MISMATCH', 'PRIORITY_MISMATCH']);
  await Promise.all([send(0, 'a'), send(1, 'b', '1'), send(2, 'c', '9')]);
  expect(await q.drain()).toEqual(['c', 'b', 'a']);
});

/** Releases up to 0.1.2 replaced the retention of an unused topic, and 015ad3f6 did not restore it. */
function leaveSuspended(storage, name) {
  const suspension = JSON.stringify({ queue: 'first', ms: -1, bytes: -1, own: { ms: null, bytes: null } });
  const annotations = { ...holdAnnotations({ id: 'first', name }), 'amqp.suspended-retention': suspension };
  return storage.alterTopic(name, { retention: { ms: -1, bytes: -1 }, annotations });
}

test.each([
  ['queue', {}],
  ['stream', { 'x-queue-type': 'stream', 'x-max-age': '1h' }],
])("a topic gets its retention back if a %s takes over a deleted queue's claim", async (_, args) => {
  const { declare, storage, store } = await openTestNode({ defaults: { retention: { ms: 60_000, bytes: 1 << 30 } } });
  const before = await storage.createTopic('q');
  await leaveSuspended(storage, 'q');
  const { identity } = await declare('q', args, { id: 'second' });
  expect(getTopicHold(storage.topic('q')).id).toBe('second');
  expect(storage.topic('q').settings.retention.ms).toBe(60_000);
  await store.destroy(identity);
  expect(storage.topic('q')).toEqual(before);
});

test("a retention limit that an operator set stays when a queue takes over a deleted queue's claim", async () => {
  const { declare, storage, store } = await openTestNode({ defaults: { retention: { ms: 60_000, bytes: 1 << 30 } } });
  await storage.createTopic('q');
  await leaveSuspended(storage, 'q');
  await storage.alterTopic('q', { retention: { ms: 5000 } });
  await store.destroy((await declare('q', {}, { id: 'second' })).identity);
  expect(storage.topic('q').settings.retention).toEqual({ ms: 5000, bytes: 1 << 30 });
});
