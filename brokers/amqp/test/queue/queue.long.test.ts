import { Queues } from '@robustmq/broker-common/internal/queue';
import { encodeBatch, noopMetrics, silentLogger } from '@robustmq/core';
import { TABLE_HOLD } from '@robustmq/core/internal/settings';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { topicNameOf } from '../../src/queue/topics.ts';
import { bodyOf, closeTestNodes, deadLetterTo, numbers, openStoreOn, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

const deathsOf = ({ message }) =>
  message.properties.headers
    .get('x-death')
    .value.map(({ value }) => ['queue', 'reason', 'count'].map((name) => value.get(name).value).join(' '));

describe.each([
  ['on the log', {}],
  ['in memory', { node: 1 }],
])('a queue %s', (_, where) => {
  const open = async (args, more) => {
    const at = await openTestNode();
    return { ...at, dead: await at.declare('dead'), q: await at.declare('q', args, { ...where, ...more }) };
  };

  test('delivers round-robin to consumers with credit, higher priorities first', async () => {
    const { q } = await open();
    const [a, b] = [await q.consume(), await q.consume({ limit: 1 })];
    const high = await q.consume({ limit: 2, args: { 'x-priority': 5 } });
    await q.putAll('123456');
    expect(await q.queue.counts()).toEqual({ messages: 0, unacknowledged: 6, consumers: 3 });
    expect([high, a, b].map((each) => each.bodies().join(''))).toEqual(['12', '356', '4']);
  });

  test('supports single active and exclusive consumers', async () => {
    const { q, dead } = await open({ 'x-single-active-consumer': true });
    const [a, b] = [await q.consume({ limit: 1 }), await q.consume()];
    await q.putAll('12');
    expect(await q.ready()).toBe(1);
    await a.cancel();
    await expect.poll(b.bodies).toEqual(['2']);
    await dead.consume({ exclusive: true });
    await expect(dead.consume()).rejects.toMatchObject({ reply: 'ACCESS_REFUSED' });
  });

  test('a get does not count expired messages as remaining', async () => {
    const { q } = await open();
    await Promise.all([q.put('1'), q.put('2', { expiration: '0' }), q.put('3')]);
    expect((await q.queue.get({ noAck: true })).left).toBe(1);
  });

  test('stores pending dead letters before it answers a passive declaration', async () => {
    const { q, dead } = await open(deadLetterTo('dead'));
    await q.putAll('12');
    for (const got of [await q.get(), await q.get()]) got.settle('reject');
    await q.queue.counts({ flush: true });
    expect(await dead.drain()).toEqual(['1', '2']);
  });

  test('requeues a message at its original position and marks it redelivered', async () => {
    const { q } = await open();
    await q.putAll('1234');
    const got = [await q.get(), await q.get(), await q.get()];
    for (const at of [0, 2, 1]) got[at].settle('requeue');
    const { got: again } = await q.consume();
    await expect
      .poll(() => again.map((each) => `${bodyOf(each)} ${each.redelivered}`))
      .toEqual([...['1 true', '2 true', '3 true', '4 false']]);
  });

  test('includes publishes that are still in flight in its count, and purges only ready messages', async () => {
    const { q } = await open();
    void q.putAll(numbers(5000));
    expect(await q.ready()).toBe(5000);
    const held = await q.get();
    expect(await q.queue.purge()).toBe(4999);
    held.settle('requeue');
    await q.put('new');
    expect(await q.drain()).toEqual(['0', 'new']);
  });

  test('delivers by priority', async () => {
    const { q } = await open({ 'x-max-priority': 3 });
    for (const priority of [1, undefined, 9, 3, 2]) await q.put(priority, { priority });
    expect(await q.drain()).toEqual(['9', '3', '2', '1', 'undefined']);
  });

  test('dead-letters expired messages without any client activity', async () => {
    const { q, dead } = await open({ 'x-message-ttl': 40, ...deadLetterTo('dead') });
    const { got } = await dead.consume();
    await q.put('a', { expiration: '1' });
    await q.put('b');
    await expect.poll(() => got.map(deathsOf)).toEqual([['q expired 1'], ['q expired 1']]);
    expect(got[0].message.properties.expiration).toBeUndefined();
    expect([await q.ready(), await dead.ready()]).toEqual([0, 0]);
  });

  test('with a TTL of 0 delivers only to a consumer that waits', async () => {
    const { q } = await open({ 'x-message-ttl': 0 });
    await q.put('early');
    expect(await q.ready()).toBe(0);
    const consumer = await q.consume();
    await q.put('awaited');
    await expect.poll(consumer.bodies).toEqual(['awaited']);
  });

  test.each([
    [{ 'x-max-length': 2 }, 'ssss', '34', '12'],
    [{ 'x-max-length-bytes': 3 }, 'ssss', '234', '1'],
    [{ 'x-max-length': 2, 'x-overflow': 'reject-publish' }, 'ssrr', '12', ''],
    [{ 'x-max-length-bytes': 3, 'x-overflow': 'reject-publish-dlx' }, 'sssr', '123', '4'],
  ])('enforces %o', async (args, outcomes, kept, dropped) => {
    const { q, dead } = await open({ ...args, ...deadLetterTo('dead') });
    expect((await q.putAll('1234')).map(([letter]) => letter).join('')).toBe(outcomes);
    await expect.poll(() => dead.ready()).toBe(dropped.length);
    expect([(await q.drain()).join(''), (await dead.drain()).join('')]).toEqual([kept, dropped]);
  });

  test('dead-letters messages in the order of their rejection', async () => {
    const { q, dead } = await open(deadLetterTo('dead'));
    await q.putAll(numbers(400));
    const { got } = await q.consume();
    await expect.poll(() => got.length, { timeout: 20_000 }).toBe(400);
    const shuffled = got.map((_, at) => got[(at * 77) % 400]);
    const bodies = shuffled.map(bodyOf);
    for (const delivery of shuffled) delivery.settle('reject');
    const letters = await dead.consume();
    await expect.poll(() => letters.got.length, { timeout: 20_000 }).toBe(400);
    expect(letters.bodies()).toEqual(bodies);
  });

  test('breaks a dead-letter cycle, unless it includes a rejection by a consumer', async () => {
    const { q, declare, dead } = await open(deadLetterTo('wait'));
    await declare('wait', { 'x-message-ttl': 0, ...deadLetterTo('q') }, where);
    const { got } = await q.consume({ each: (one) => got.length < 3 && one.settle('reject') });
    await q.put('a');
    await expect.poll(() => got.length).toBe(3);
    expect(deathsOf(got[2])).toEqual(['wait expired 2', 'q rejected 2']);
    const loop = await declare('loop', { 'x-message-ttl': 0, ...deadLetterTo('loop,dead') }, where);
    await loop.put('b');
    await expect.poll(() => dead.ready()).toBe(1);
    expect(await loop.queue.counts()).toMatchObject({ messages: 0, unacknowledged: 0 });
  });

  test('reports when it is unused, and cancels its consumers when deleted', async () => {
    const { q, declare, unused, store } = await open({}, { autoDelete: true });
    const [a, b] = [await q.consume(), await q.consume()];
    await a.cancel();
    expect(unused).toEqual([]);
    await b.cancel();
    await declare('idle', { 'x-expires': 20 }, where);
    await expect.poll(() => unused.slice(0, 2)).toEqual(['q', 'idle']);
    const last = await q.consume();
    await store.destroy(q.identity);
    expect(last.isCancelled).toBe(true);
    await expect(q.get()).rejects.toMatchObject({ reply: 'NOT_FOUND' });
  });
});

test('a queue backs off when its waits return immediately, as they do for a shard that rejects requests', async () => {
  const { declare, storage } = await openTestNode();
  const waits = [];
  storage.wait = async () => void waits.push(performance.now());
  await (await declare('q')).consume();
  await expect.poll(() => waits.length).toBeGreaterThan(4);
  expect(waits[4] - waits[0]).toBeGreaterThan(50);
});

test('in-memory queues refuse messages while the memory limit of the node is reached', async () => {
  const { declare } = await openTestNode({ config: { maxQueueMemoryBytes: 3000 } });
  const q = await declare('q', {}, { node: 1 });
  const large = 'x'.repeat(1000);
  expect(await q.putAll([large, large, large])).toEqual(['stored', 'stored', 'refused']);
  await q.drain();
  expect(await q.putAll([large, large])).toEqual(['stored', 'stored']);
});

test('a message is dead-lettered for too many deliveries only if a limit is set', async () => {
  const { declare, storage } = await openTestNode();
  const dead = await declare('dead');
  const deliveries = async (q) => {
    await q.put('a');
    let count = 0;
    for (let got = await q.get(); got !== undefined && ++count < 50; got = await q.get()) got.settle('requeue');
    return count;
  };
  expect(await deliveries(await declare('plain'))).toBe(50);
  const limited = { 'x-queue-type': 'quorum', 'x-delivery-limit': 2, ...deadLetterTo('dead') };
  expect(await deliveries(await declare('quorum', limited))).toBe(3);
  await expect.poll(() => dead.ready()).toBe(1);
  expect(deathsOf(await dead.get())).toEqual(['quorum delivery_limit 1']);

  const jobs = await declare('jobs');
  await storage.alterTopic('jobs', { deadLetterTopic: 'dead', maxDeliveries: 4 });
  expect(await deliveries(jobs)).toBe(4);
  await expect.poll(() => dead.ready()).toBe(1);
  expect(String((await dead.get()).message.properties.headers.get('robust.dead.deliveries').value)).toBe('4');
});

test('a clean shutdown flags only delivered messages as redelivered; a crash flags all that may have been delivered', async () => {
  let at = await openTestNode();
  const restart = async ({ isCrash }) => {
    if (isCrash) at.host.steps.crashed = true;
    else await at.store.close();
    await at.host.close();
    at = await openTestNode({ world: at.world, nodeId: 1 });
    return await at.declare('q');
  };
  const flags = async (q, count) => {
    const { got } = await q.consume({ limit: count });
    await expect.poll(() => got.length).toBe(count);
    return got.map(({ redelivered }) => redelivered);
  };
  const q = await at.declare('q');
  await q.putAll('123');
  await q.get();
  expect(await flags(await restart({ isCrash: false }), 2)).toEqual([true, false]);
  const afterCrash = await restart({ isCrash: true });
  await afterCrash.ready();
  await afterCrash.put('4');
  expect(await flags(await restart({ isCrash: false }), 4)).toEqual([true, true, true, false]);
});

test('positions in a deleted topic are removed, and those in the recreated topic are kept', async () => {
  const { declare, storage } = await openTestNode();
  const q = await declare('q');
  await q.ready();
  await storage.deleteTopic('q');
  await storage.createTopic('q');
  await q.ready();
  await q.put('kept');
  const queues = Queues.acquire({ storage });
  expect([await queues.cleanUp(), await queues.cleanUp()]).toEqual([1, 0]);
  await queues.release();
  expect(await q.drain()).toEqual(['kept']);
});

test('a consumer may hold far more unacknowledged messages than fit in a share group window, and they are redelivered after a restart', async () => {
  const first = await openTestNode();
  const q = await first.declare('q');
  await q.putAll(numbers(40_000));
  const { got } = await q.consume();
  await expect.poll(() => got.length).toBe(40_000);
  for (const [at, one] of got.entries()) if (at % 2 === 0) one.settle('ack');
  await first.store.close();
  await first.host.close();
  const { declare, store, storage } = await openTestNode({ world: first.world, nodeId: 1 });
  const again = await declare('q');
  const consumer = await again.consume();
  await expect.poll(() => consumer.got.length).toBe(20_000);
  expect(consumer.bodies()).toEqual(numbers(40_000).filter((each) => each % 2 === 1));
  expect(consumer.got.every(({ redelivered }) => redelivered)).toBe(true);
  const queues = Queues.acquire({ storage });
  expect(await queues.list('all')).toEqual([]);
  await queues.release();
  await store.destroy(again.identity);
  expect(storage.topic('q')).toBeUndefined();
});

test('a queue pauses at a quarter of maxUnacknowledgedBytes, and delivers the rest after acknowledgements', async () => {
  const { declare } = await openTestNode({ config: { maxUnacknowledgedBytes: 2 ** 20 } });
  const q = await declare('q');
  await q.putAll(Array(12).fill('x'.repeat(100_000)));
  const { got } = await q.consume();
  for (const delivered of [3, 6, 9, 12]) {
    await expect.poll(() => got.length).toBe(delivered);
    for (const one of got.slice(-3)) one.settle('ack');
  }
});

test('a topic is trimmed up to the oldest message that is not acknowledged', async () => {
  const { declare, storage } = await openTestNode({ config: { keepAcknowledgedMs: 0 } });
  const q = await declare('q');
  await q.putAll('0123');
  const got = [await q.get(), await q.get(), await q.get(), await q.get()];
  for (const at of [0, 1, 3]) got[at].settle('ack');
  const topic = storage.topic('q');
  await expect.poll(async () => (await storage.shard(topic, 0).offsets()).logStart).toBe(2);
  expect(topic.origins['retention.ms']).toBe('default');
});

test("acknowledged messages are trimmed only once the topic's table has them, even in an idle queue", async () => {
  const { declare, storage } = await openTestNode({ config: { keepAcknowledgedMs: 0 } });
  const q = await declare('q');
  const topic = await storage.alterTopic('q', { table: {} });
  await q.putAll('0123');
  for (const _ of '0123') (await q.get()).settle('ack');
  for (const copied of [1, 3, 4]) {
    storage.services.holds.register(TABLE_HOLD, { from: () => copied, beforeCreate: async () => {} });
    await expect.poll(async () => (await storage.shard(topic, 0).offsets()).logStart).toBe(copied);
  }
});

test('a queue on an existing topic reads new records from all shards, and the topic outlives it', async () => {
  const { declare, storage, store } = await openTestNode();
  await storage.createTopic('orders', { overrides: { shards: 2 } });
  const write = (shard, text, timestamp) =>
    storage
      .shard(storage.topic('orders'), shard)
      .append([encodeBatch([{ timestamp, key: null, value: Buffer.from(text) }])]);
  await write(0, 'old', 1);
  const q = await declare('orders');
  await write(1, 'a', 2);
  await write(0, 'b', 3);
  await storage.alterTopic('orders', { shards: 3 });
  await write(2, 'c', 4);
  expect(await q.drain()).toEqual(['a', 'b', 'c']);
  await store.destroy(q.identity);
  expect(storage.topic('orders')).toBeDefined();
});

test('a dead letter refused by its target queue is kept and does not block other messages', async () => {
  const { declare, storage } = await openTestNode();
  const [q, dead] = [await declare('q', deadLetterTo('dead')), await declare('dead')];
  await storage.alterTopic('dead', { maxMessageBytes: 2048 });
  await q.putAll(['x'.repeat(3000), 'small']);
  await q.consume({ each: (one) => one.settle('reject') });
  await expect.poll(() => dead.ready()).toBe(1);
  await storage.alterTopic('dead', { maxMessageBytes: 8192 });
  await expect.poll(() => dead.ready()).toBe(2);
});

test('adjacent messages in the log keep their own properties and bodies', async () => {
  const q = await (await openTestNode()).declare('q');
  const [a, b] = [{ type: 'a' }, { type: 'b' }];
  const sent = [
    ['1', a],
    ['', a],
    ['3', b],
    ['4', b],
    ['5', {}],
    ['6', a],
  ];
  await Promise.all(sent.map(([body, properties]) => q.put(body, properties)));
  const { got } = await q.consume();
  await expect.poll(() => got.map((one) => [bodyOf(one), one.message.properties])).toEqual(sent);
});

test.each([
  ['one message arrives', 1, false],
  ['enough messages arrive to pass it', 150, false],
  ['its shard is unavailable at first', 150, true],
])('a queue whose state is ahead of its topic skips nothing if %s', async (_, count, isUnavailable) => {
  const { declare, storage } = await openTestNode();
  (await declare('q')).queue.close();
  const queues = Queues.acquire({ storage });
  const [state, shard] = [queues.dispatched('q/q'), storage.shard(storage.topic('q'), 0)];
  await state.begin(shard.topic, []);
  expect(await state.advance(shard, { from: 0, next: 100, changes: [] })).toBe(100);
  await queues.release();
  // the messages are stored before the queue has read its state
  const [prototype, stored] = [Object.getPrototypeOf(state), Promise.withResolvers()];
  const { resume } = prototype;
  const late = vi.spyOn(prototype, 'resume').mockImplementation(function (...args) {
    return stored.promise.then(() => resume.apply(this, args));
  });
  onTestFinished(() => late.mockRestore());
  if (isUnavailable) vi.spyOn(shard, 'offsets').mockRejectedValueOnce(new Error('the store is down'));
  const q = await declare('q');
  await q.putAll(numbers(count)).then(stored.resolve);
  expect(await q.drain()).toEqual(numbers(count));
});

test('each stream consumer starts at its own x-stream-offset', async () => {
  const q = await (await openTestNode()).declare('s', { 'x-queue-type': 'stream' });
  await q.putAll('abc');
  const readers = [];
  for (const from of ['first', 1, 'next', '1h']) readers.push(await q.consume({ args: { 'x-stream-offset': from } }));
  await q.put('d');
  await expect.poll(() => readers.map((each) => each.bodies().join(''))).toEqual(['abcd', 'bcd', 'd', 'abcd']);
  await expect(q.consume({ args: { 'x-stream-offset': 'soon' } })).rejects.toThrow(/x-stream-offset/);
});

test('no two queues map to the same topic', () => {
  const names = [
    '/',
    'a',
    'a.b',
    'b',
    'b.c',
    'c',
    'a b',
    'a_b',
    '__x',
    '..',
    'amqp-a.b',
    'ü'.repeat(120),
    '\udc80',
    '\udc81',
  ];
  const topics = names.flatMap((vhost) => names.map((queue) => topicNameOf(vhost, queue)));
  expect(new Set(topics).size).toBe(topics.length);
  for (const topic of topics) expect(topic).toMatch(/^(?!__)[\w.-]{1,249}$/);
  expect([topicNameOf('/', 'a.b'), topicNameOf('shop', 'a.b')]).toEqual(['a.b', 'amqp-shop.a.b']);
});

test('an in-memory backlog leaves capacity for other queues, and lost messages are counted and logged', async () => {
  const counters = {};
  const lines = [];
  const log = ({ queue, reason }, text) => lines.push(`${queue}: ${reason ?? text}`);
  const { storage } = await openTestNode();
  const { declare } = openStoreOn(
    {
      storage,
      node: { id: 1 },
      logger: { ...silentLogger, info: log, warn: log },
      metrics: { ...noopMetrics, counter: (name) => (counters[name] = { value: 0 }) },
    },
    { maxQueueMemoryBytes: 100_000 },
  );
  const [slow, replies] = [await declare('slow', {}, { node: 1 }), await declare('replies', {}, { node: 1 })];
  const refused = (await slow.putAll(numbers(1000))).filter((outcome) => outcome === 'refused');
  expect(await replies.put('x'.repeat(10_000))).toBe('stored');
  const short = await declare('short', { 'x-max-length': 1 });
  await short.putAll('abc');
  expect(await short.drain()).toEqual(['c']);
  expect(counters).toMatchObject({
    robust_amqp_messages_refused_total: { value: refused.length },
    robust_amqp_messages_discarded_total: { value: 2 },
  });
  expect(lines).toEqual([
    expect.stringMatching(/slow.*maxQueueMemoryBytes/),
    expect.stringMatching(/slow.*refused/),
    'short: maxlen',
  ]);
});

test.each([{ 'x-max-length': 2 }, { 'x-max-length-bytes': 2 }])(
  'a full queue refuses dead letters, too: %o',
  async (limit) => {
    const { declare } = await openTestNode();
    const overflow = await declare('overflow');
    const dead = await declare('dead', { ...limit, 'x-overflow': 'reject-publish-dlx', ...deadLetterTo('overflow') });
    const q = await declare('q', deadLetterTo('dead'));
    await q.putAll('abcde');
    const { got } = await q.consume();
    await expect.poll(() => got.length).toBe(5);
    for (const delivery of got) delivery.settle('reject');
    await expect.poll(() => overflow.ready(), { timeout: 10_000 }).toBe(3);
    expect([await dead.drain(), await overflow.drain()]).toEqual([[...'ab'], [...'cde']]);
  },
);

test('headers that consumers add use queue memory until their messages are acknowledged', async () => {
  const { declare } = await openTestNode({ config: { maxQueueMemoryBytes: 100_000 } });
  const queue = await declare('q', {}, { node: 1 });
  const headers = new Map([['x-opt-trace', { type: 'S', value: Buffer.alloc(60_000) }]]);
  for (let round = 0; round < 2; round++) {
    await queue.putAll('ab');
    for (const got of [await queue.get(), await queue.get()]) got.settle('requeue', { isReleased: false, headers });
    const again = [await queue.get(), await queue.get()];
    expect(again.map(({ message }) => message.properties.headers?.size)).toEqual([1, undefined]);
    for (const got of again) got.settle('ack');
  }
});
