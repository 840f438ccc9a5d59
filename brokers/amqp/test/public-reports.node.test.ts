/** Regression tests for RabbitMQ bugs, by GitHub issue number. */
import { afterEach, expect, test } from 'vitest';
import { closeTestNodes, deadLetterTo, openTestNode } from './queue/test-node.ts';
import { Peer } from './v091/peer.ts';

afterEach(closeTestNodes);

const deathsOf = ({ message }) =>
  message.properties.headers
    .get('x-death')
    .value.map(({ value }) => ['queue', 'reason', 'count'].map((name) => value.get(name).value).join(' '));

async function next(queue) {
  await expect.poll(() => queue.ready()).toBeGreaterThan(0);
  return await queue.get();
}

test('rabbitmq/rabbitmq-server#37: a message that expires while the node is down is dead-lettered', async () => {
  const first = await openTestNode();
  await first.declare('dead');
  // without the TTL, so that it cannot expire before the node stops
  await (await first.declare('q', deadLetterTo('dead'))).put('a');
  await first.store.close();
  await first.host.close();
  const { declare } = await openTestNode({ world: first.world, nodeId: 1 });
  const dead = await declare('dead');
  await declare('q', { 'x-message-ttl': 1, ...deadLetterTo('dead') });
  expect(deathsOf(await next(dead))).toEqual(['q expired 1']);
});

test('rabbitmq/rabbitmq-server#18: a dead letter does not expire again', async () => {
  const { declare } = await openTestNode();
  const [dead, q] = [await declare('dead'), await declare('q', deadLetterTo('dead'))];
  await q.put('a', { expiration: '1' });
  expect((await next(dead)).message.properties.expiration).toBeUndefined();
});

test('rabbitmq/rabbitmq-server#10709: the x-death count keeps increasing when a dead letter is republished', async () => {
  const { declare } = await openTestNode();
  const [dead, q] = [await declare('dead'), await declare('q', deadLetterTo('dead'))];
  let properties = {};
  for (const count of [1, 2, 3]) {
    await q.put('a', { ...properties, expiration: '1' });
    const deadLetter = await next(dead);
    expect(deathsOf(deadLetter)).toEqual([`q expired ${count}`]);
    deadLetter.settle('ack');
    ({ properties } = deadLetter.message);
  }
});

test('rabbitmq/rabbitmq-server#11159: a cycle with one rejection and two expiries drops nothing', async () => {
  const { declare } = await openTestNode();
  const q = await declare('q', deadLetterTo('one'));
  await declare('one', { 'x-message-ttl': 0, ...deadLetterTo('two') });
  await declare('two', { 'x-message-ttl': 0, ...deadLetterTo('q') });
  await q.put('a');
  for (let round = 0; round < 3; round++) (await next(q)).settle('reject');
  expect(deathsOf(await next(q))).toEqual(['two expired 3', 'one expired 3', 'q rejected 3']);
});

test('rabbitmq/rabbitmq-server#2313: a full reject-publish queue accepts requeued messages', async () => {
  const q = await (await openTestNode()).declare('q', { 'x-max-length': 1, 'x-overflow': 'reject-publish' });
  await q.put('a');
  const held = await q.get();
  expect([await q.put('b'), await q.put('c')]).toEqual(['stored', 'refused']);
  held.settle('requeue');
  await expect.poll(() => q.ready()).toBe(2);
  expect(await q.drain()).toEqual(['a', 'b']);
});

test('rabbitmq/rabbitmq-server#8495: dead letters do not take a reject-publish queue past its limit', async () => {
  const { declare } = await openTestNode();
  const full = await declare('full', { 'x-max-length': 1, 'x-overflow': 'reject-publish' });
  const witness = await declare('witness');
  const q = await declare('q', deadLetterTo('full,witness'));
  await q.putAll('abc');
  await q.consume({ each: (one) => one.settle('reject') });
  await expect.poll(() => witness.ready()).toBe(3);
  expect(await full.put('d')).toBe('refused');
  expect(await full.drain()).toEqual(['a']);
});

test('rabbitmq/rabbitmq-server#8966: a commit fails when a queue has refused one of its messages', async () => {
  const peer = await Peer.open();
  await peer.send(1, { name: 'tx.select' }).answers();
  peer.host.unanswered = [];
  await peer.publish('a').publish('b').send(1, { name: 'tx.commit' }).answers();
  peer.host.unanswered[0]('refused');
  peer.host.unanswered[1]('stored');
  expect(await peer.answers()).toEqual(['channel.close 406']);
});
