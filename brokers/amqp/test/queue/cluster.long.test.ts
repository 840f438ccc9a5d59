import { StorageError, systemClock } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { LocalNodes } from '@robustmq/core/internal/testing';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { Nodes } from '../../../../core/test/cluster/nodes.ts';
import { DispatchedQueue } from '../../../common/src/queue/dispatched.ts';
import { countReads } from '../../../common/test/count-reads.ts';
import { AT_LEAST_ONCE, bodyOf, closeTestNodes, deadLetterTo, fields, numbers, openStoreOn } from './test-node.ts';

/** Longer than a handover takes. */
const SLOW_WRITE_MS = 1000;

let cluster: Nodes;

afterEach(async () => {
  await closeTestNodes();
  await cluster.close();
});

/**
 * Starts a cluster. `fault` is called for each queue call between nodes, and returns `request` or `answer` to lose that
 * part of the call.
 */
async function start(ids, fault = (..._call) => undefined) {
  cluster = new Nodes();
  const links = new LocalNodes(systemClock);
  const all = [];
  for (const id of ids) {
    const { storage } = await cluster.start(id);
    const life = { crashed: false };
    const own = links.of(id);
    const call = async (...request) => {
      const lost = fault(...request);
      if (life.crashed || lost === 'request') throw new StorageError('NODE_DOWN', 'the node is down');
      const answer = await own.call(...request);
      if (lost === 'answer') throw new StorageError('TIMEOUT', 'no answer', { outcome: 'unknown' });
      return answer;
    };
    const kill = async () => {
      life.crashed = true;
      links.stop(id);
      await cluster.kill(id);
    };
    all.push({ id, kill, ...openStoreOn({ storage, node: { id }, nodes: { ...own, call } }, {}, life) });
  }
  const declare = async (...queue) => {
    const clients = [];
    for (const node of all) clients.push(await node.declare(...queue));
    return clients;
  };
  const move = async (name, to) => {
    const [{ storage }] = all.slice(-1);
    const topic = storage.topic(name);
    if (storage.ownerOf(topic, 0).node !== to) await storage.moveShard(topic, 0, to);
    await expect.poll(() => storage.ownerOf(topic, 0).node).toBe(to);
  };
  return { all, declare, move };
}

test.each([
  ['on the log', {}],
  ['in memory', { node: 1 }],
])('a queue %s works the same from another node as from its owner', async (_, where) => {
  const { declare, move } = await start([1, 2]);
  const [local, remote] = await declare('q', { 'x-max-length': 5, 'x-overflow': 'reject-publish' }, where);
  if (where.node === undefined) await move('q', 1);
  expect(await remote.ready()).toBe(0);
  expect(await remote.putAll('123456')).toEqual([...Array(5).fill('stored'), 'refused']);
  (await remote.get()).settle('requeue');
  const consumer = await remote.consume({ limit: 2, exclusive: true });
  await expect.poll(consumer.bodies).toEqual(['1', '2']);
  expect(consumer.got.map(({ redelivered }) => redelivered)).toEqual([true, false]);
  await expect(local.consume()).rejects.toMatchObject({ reply: 'ACCESS_REFUSED' });
  for (const one of consumer.got) one.settle('ack');
  await consumer.cancel();
  expect(await remote.queue.counts()).toEqual({ messages: 3, unacknowledged: 0, consumers: 0 });
  expect(await remote.queue.purge()).toBe(3);
});

test('a message that a relayed consumer requeues does not pass to a consumer of a lower priority', async () => {
  const { declare } = await start([1, 2]);
  const [local, remote] = await declare('q', {}, { node: 1 });
  const high = await remote.consume({ limit: 1, args: { 'x-priority': 5 } });
  await remote.put('1');
  await expect.poll(high.bodies).toEqual(['1']);
  const low = await local.consume();
  high.limit++;
  high.got[0].settle('requeue');
  await remote.ready();
  expect([high.bodies(), low.bodies()]).toEqual([['1', '1'], []]);
});

test('a relaying node does not requeue its unacknowledged messages when it learns of a queue deletion before the owner', async () => {
  const { all, declare } = await start([1, 2]);
  const [local, remote] = await declare('q', {}, { node: 1 });
  await remote.put('1');
  await remote.get();
  const other = await local.consume();
  remote.queue.close();
  await all[1].store.close();
  expect([await local.ready(), other.bodies()]).toEqual([0, []]);
});

test('the consumers of a node that is declared down get no new messages', async () => {
  const { all, declare } = await start([1, 2]);
  const [local, remote] = await declare('q', {}, { node: 1 });
  await remote.consume();
  await remote.ready();
  await all[1].kill();
  await expect.poll(() => all[0].storage.placement.nodes().length).toBe(1);
  const consumer = await local.consume();
  await local.putAll('1234');
  await expect.poll(() => consumer.got.length).toBe(4);
  expect(consumer.bodies()).toEqual([...'1234']);
});

test('a node that is declared down but still polls keeps its consumers', async () => {
  const { all, declare } = await start([1, 2]);
  const [local, remote] = await declare('q', {}, { node: 1 });
  const consumer = await remote.consume();
  await remote.ready();
  vi.spyOn(all[0].storage.placement, 'nodes').mockReturnValue([{ id: 1, listeners: {} }]);
  await local.putAll('12');
  await expect.poll(consumer.bodies).toEqual([...'12']);
});

test('when the owner dies, consumers continue and immediately receive its unacknowledged messages', async () => {
  const { all, declare, move } = await start([1, 2, 3]);
  const [first, , last] = await declare('q');
  await move('q', 1);
  await first.consume({ limit: 2 });
  await last.putAll('12');
  expect(await first.queue.counts()).toMatchObject({ unacknowledged: 2 });
  const consumer = await last.consume();
  await all[0].kill();
  await expect.poll(consumer.bodies).toEqual(['1', '2']);
  expect(consumer.got.every(({ redelivered }) => redelivered)).toBe(true);
});

test('a planned move returns only unacknowledged messages, even if acknowledgements are slow to be stored', async () => {
  const { declare, move } = await start([1, 2]);
  const [first, second] = await declare('q');
  await move('q', 1);
  await first.putAll('123');
  const [acked] = [await first.get(), await first.get()];
  await first.queue.counts({ flush: true });
  const { advance } = DispatchedQueue.prototype;
  const slow = vi.spyOn(DispatchedQueue.prototype, 'advance').mockImplementationOnce(async function (...call) {
    await sleep({ clock: systemClock }, SLOW_WRITE_MS);
    return await advance.apply(this, call);
  });
  onTestFinished(() => slow.mockRestore());
  acked.settle('ack');
  await move('q', 2);
  const { got, bodies } = await second.consume();
  await expect.poll(bodies).toContain('3');
  expect(got.map((one) => [bodyOf(one), one.redelivered])).toEqual([
    ['2', true],
    ['3', false],
  ]);
});

test('a queue delivers again after its move has failed', async () => {
  const { all, declare, move } = await start([1, 2]);
  const [first] = await declare('q');
  await move('q', 1);
  const consumer = await first.consume();
  const [{ storage }] = all;
  const drain = vi.spyOn(storage.shard(storage.topic('q'), 0).log, 'drain').mockRejectedValue(new Error('failed'));
  await storage.moveShard(storage.topic('q'), 0, 2);
  await expect.poll(() => drain).toHaveBeenCalled();
  await first.put('a');
  await expect.poll(consumer.bodies).toEqual(['a']);
  drain.mockRestore();
});

const SEEDS = numbers(Number(process.env.AMQP_SEEDS ?? 1)).map((seed) => Number(seed) + 1);

test.each(SEEDS)('seed %i: moves and lost calls neither lose messages nor duplicate dead letters', async (seed) => {
  let bits = seed;
  const randomBelow = (limit) => {
    bits = (Math.imul(bits, 1664525) + 1013904223) >>> 0;
    return Math.floor((bits / 2 ** 32) * limit);
  };
  let areFaultsOff = true;
  const { all, declare, move } = await start([1, 2, 3], () =>
    areFaultsOff ? undefined : ['request', 'answer'][randomBelow(40)],
  );
  const [dead] = await declare('dead');
  const clients = await declare('q', { ...deadLetterTo('dead'), 'x-max-priority': 1 });
  const acknowledged = new Set();
  const isBad = (body) => body % 5 === 0;
  for (const client of clients) {
    const settle = (one) => {
      const outcome = randomBelow(4) === 0 ? 'requeue' : isBad(bodyOf(one)) ? 'reject' : 'ack';
      if (outcome === 'ack') acknowledged.add(bodyOf(one));
      one.settle(outcome);
      consumer.limit++;
      consumer.pump();
    };
    const consumer = await client.consume({ limit: 20, each: (one) => setTimeout(settle, randomBelow(30), one) });
  }
  areFaultsOff = false;
  const confirmed = [];
  for (let round = 0; round < 8; round++) {
    const put = async (body) => {
      if ((await clients[randomBelow(3)].put(body, { priority: randomBelow(2) })) === 'stored') confirmed.push(body);
    };
    await Promise.all(numbers(60).map((at) => put(String(60 * round + Number(at)))));
    await move('q', 1 + randomBelow(3));
  }
  areFaultsOff = true;
  expect(confirmed.length).toBeGreaterThan(240);
  await expect.poll(() => confirmed.filter((body) => !isBad(body) && !acknowledged.has(body))).toEqual([]);
  const deadLetters = await dead.consume();
  await expect.poll(() => confirmed.filter((body) => isBad(body) && !deadLetters.bodies().includes(body))).toEqual([]);
  await expect.poll(() => clients[0].queue.counts()).toEqual({ messages: 0, unacknowledged: 0, consumers: 3 });
  // a publish whose answer was lost may be in the log twice
  const { storage } = all[0];
  const ends = await Promise.all(storage.shards(storage.topic('q')).map((shard) => shard.offsets()));
  const doubled = ends.reduce((sum, { committed }) => sum + committed, 0) - confirmed.length;
  await dead.ready();
  expect(deadLetters.got.length - new Set(deadLetters.bodies()).size).toBeLessThanOrEqual(doubled);
});

test("relayed messages use the connection of their queue's instance, since they may wait for its store", async () => {
  const instances = [];
  const { declare, move } = await start([1, 2], (_node, _service, request, options) => {
    if (Buffer.from(request).includes('relayed body')) instances.push(options.instance);
  });
  const [, remote] = await declare('q', { 'x-max-length': 5, 'x-overflow': 'reject-publish' });
  await move('q', 1);
  expect(await remote.ready()).toBe(0);
  expect(await remote.put('relayed body')).toBe('stored');
  expect(instances).toEqual(['bucket']);
});

test.each([
  ['on the log', {}],
  ['in memory', { node: 1 }],
])('a queue %s counts failures and adds headers for a consumer on another node', async (_, where) => {
  const { declare, move } = await start([1, 2]);
  const [, remote] = await declare('q', {}, where);
  if (where.node === undefined) await move('q', 1);
  await remote.put('a');
  const headers = new Map([['x-opt-try', { type: 'I', value: 1 }]]);
  for (const details of [{ isReleased: true }, { isReleased: false, headers }, undefined])
    (await remote.get()).settle('requeue', details);
  expect(await remote.get()).toMatchObject({ failures: 2, message: { properties: { headers } } });
});

test('dead letters that wait for a full queue stay held through a failover', async () => {
  const { all, declare, move } = await start([1, 2, 3]);
  const [, , dead] = await declare('dead', { 'x-max-length': 1, 'x-overflow': 'reject-publish' });
  const [, , q] = await declare('q', { ...AT_LEAST_ONCE, ...deadLetterTo('dead') });
  await move('dead', 3);
  await move('q', 1);
  await q.putAll('abcd');
  for (const _ of 'abc') (await q.get()).settle('reject');
  await expect.poll(() => q.held()).toBe(2);
  await all[0].kill();
  expect([await q.drain(), await q.held()]).toEqual([['d'], 2]);
  await expect.poll((await dead.consume()).bodies).toEqual([...'abc']);
});

test('after a failover, a backlog is counted without reading it', async () => {
  const { all, declare, move } = await start([1, 2, 3]);
  const [first, , last] = await declare('q');
  await move('q', 1);
  for (let at = 0; at < 40; at++) await first.put('x'.repeat(50_000));
  (await first.get()).settle('ack');
  await first.queue.counts({ flush: true });
  const { storage } = all[2];
  const reads = countReads(storage.shard(storage.topic('q'), 0));
  await all[0].kill();
  expect(await last.ready()).toBe(39);
  expect(reads.bytes).toBeLessThan(500_000);
});

test('a consumer on another node is told when its headers are refused, and the message returns', async () => {
  const { declare, move } = await start([1, 2, 3]);
  const [, remote] = await declare('q');
  await move('q', 1);
  await remote.put('a');
  const { got } = await remote.consume({ limit: 1 });
  await expect.poll(() => got.length).toBe(1);
  const reasons = [];
  got[0].settle('reject', { headers: fields({ 'x-why': '.'.repeat(70_000) }), refused: (why) => reasons.push(why) });
  await expect.poll(() => reasons).toEqual([expect.stringContaining('64 KiB')]);
  expect(await remote.drain()).toEqual(['a']);
});

test('the headers that a consumer on another node has added survive a failover', async () => {
  const { all, declare, move } = await start([1, 2, 3]);
  const [, remote] = await declare('q');
  await move('q', 1);
  await remote.put('a');
  (await remote.get()).settle('requeue', { headers: fields({ 'x-tries': 7 }) });
  await expect.poll(() => remote.ready()).toBe(1);
  await remote.held();
  await all[0].kill();
  await expect.poll(() => remote.ready(), { timeout: 20_000 }).toBe(1);
  expect((await remote.get()).message.properties.headers).toEqual(fields({ 'x-tries': 7 }));
});
