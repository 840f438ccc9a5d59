import { afterEach, expect, test } from 'vitest';
import { AT_LEAST_ONCE, bodyOf, closeTestNodes, deadLetterTo, fields, numbers, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

const SMALL = { 'x-max-length': 2, 'x-overflow': 'reject-publish' };
const expiringTo = (queues) => ({ ...AT_LEAST_ONCE, ...deadLetterTo(queues), 'x-message-ttl': 0 });

test.each([
  ['on a topic', {}],
  ['in memory', { node: 1 }],
])('dead letters wait for a full queue %s, and other targets get them once', async (_, where) => {
  const { declare } = await openTestNode();
  const [small, other] = [await declare('small', SMALL, where), await declare('other')];
  const q = await declare('q', expiringTo('small,other'));
  await q.putAll(numbers(10));
  await expect.poll(async () => [await q.held(), await small.ready(), await other.ready()]).toEqual([8, 2, 10]);
  const { bodies } = await small.consume();
  await expect.poll(bodies).toEqual(numbers(10));
  await expect.poll(() => q.held()).toBe(0);
  expect(await other.drain()).toEqual(numbers(10));
});

test('held dead letters count towards the length limit, survive a purge, and are dropped with the strategy', async () => {
  const { declare } = await openTestNode();
  const q = await declare('q', { ...expiringTo('missing'), ...SMALL });
  await q.putAll('ab');
  await expect.poll(() => q.held()).toBe(2);
  expect([await q.queue.purge(), await q.put('c')]).toEqual([0, 'refused']);
  q.identity.arguments = fields({ ...expiringTo('missing'), 'x-dead-letter-strategy': 'at-most-once' });
  q.queue.argumentsChanged();
  await expect.poll(() => q.held()).toBe(0);
});

test('a dead letter that can never fit does not block later ones', async () => {
  const { declare } = await openTestNode();
  const dead = await declare('dead', { ...SMALL, 'x-max-length-bytes': 3 });
  const q = await declare('q', expiringTo('dead'));
  await q.putAll(['large', 'a']);
  await expect.poll(async () => [await q.held(), await dead.ready()]).toEqual([1, 1]);
});

test.each(['stop', 'crash'])('after a %s, held dead letters keep their reason and reach no consumer', async (how) => {
  const first = await openTestNode({ nodeId: 1 });
  const table = { ...AT_LEAST_ONCE, ...deadLetterTo('dead'), 'x-delivery-limit': 0 };
  const before = await first.declare('q', table);
  await before.putAll('abc');
  for (const outcome of ['reject', 'requeue']) (await before.get()).settle(outcome);
  if (how === 'stop') await first.store.close();
  else {
    expect(await before.held()).toBe(2);
    first.host.steps.crashAt = { step: first.host.steps.count + 1, applied: false };
    void before.put('lost');
    await expect.poll(() => first.host.steps.crashed).toBe(true);
  }
  await first.host.close();
  const { declare } = await openTestNode({ world: first.world, nodeId: 1 });
  const q = await declare('q', table);
  expect([await q.drain(), await q.held()]).toEqual([['c'], 2]);
  const { got } = await (await declare('dead')).consume();
  const describe = (one) =>
    `${bodyOf(one)} ${Buffer.from(one.message.properties.headers.get('x-last-death-reason').value)}`;
  await expect.poll(() => got.map(describe)).toEqual(['a rejected', 'b delivery_limit']);
});

test.each([
  ['more than fits in memory, and delivers the messages behind them', 12 << 20, ['live']],
  ['no more once their offsets fill its memory', 1 << 20, []],
])('a queue holds %s', async (_, maxUnacknowledgedBytes, delivered) => {
  const { declare } = await openTestNode({ config: { maxUnacknowledgedBytes } });
  const dead = await declare('dead', { ...SMALL, 'x-max-length': 0 });
  const q = await declare('q', { ...AT_LEAST_ONCE, ...deadLetterTo('dead') });
  const all = numbers(2500).map((text) => text.padEnd(2000));
  await Promise.all([...all.map((body) => q.put(body, { expiration: '0' })), q.put('live')]);
  await expect.poll(() => q.held()).toBe(delivered.length > 0 ? 2500 : 2000);
  const live = await q.consume();
  await expect.poll(live.bodies).toEqual(delivered);
  dead.identity.arguments = fields();
  dead.queue.argumentsChanged();
  const { got, bodies } = await dead.consume({ noAck: true });
  await expect.poll(() => got.length).toBe(all.length);
  expect(bodies()).toEqual(all);
  await expect.poll(live.bodies).toEqual(['live']);
});

test('a held dead letter keeps the headers that its consumer added', async () => {
  const { declare } = await openTestNode();
  const dead = await declare('dead', SMALL);
  const q = await declare('q', { ...AT_LEAST_ONCE, ...deadLetterTo('dead') });
  await Promise.all([dead.putAll('ab'), q.put('c')]);
  (await q.get()).settle('reject', { headers: fields({ 'x-opt-try': 1 }) });
  expect(await q.held()).toBe(1);
  const { got } = await dead.consume();
  await expect.poll(() => got[2]?.message.properties.headers.get('x-opt-try')?.value).toBe(1);
});
