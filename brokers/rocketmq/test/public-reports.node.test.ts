/** Regression tests for RocketMQ bugs and for Pulsar's delay and dead-letter bugs, by GitHub issue number. */
import { systemClock } from '@robustmq/core';
import { afterEach, expect, test } from 'vitest';
import { bodyOf, closeTestNodes, openTestNode } from './model/test-node.ts';

afterEach(closeTestNodes);

const LONG_POLL = { maxWaitMs: 30_000 };

test('apache/rocketmq#10276: a message is redelivered after its invisible time was set to the same value', async () => {
  const { model, caller, send, receive } = await openTestNode();
  await send('a');
  const [{ handle }] = await receive();
  for (const ms of [600_000, 600_000, 1]) await model.changeInvisible(caller, 'g', 't', handle, ms);
  expect(await receive(LONG_POLL)).toMatchObject([{ attempt: 2 }]);
});

test('apache/rocketmq#7914: exactly the unacknowledged messages are redelivered', async () => {
  const { model, caller, send, receive, ack } = await openTestNode();
  await Promise.all(Array.from({ length: 40 }, (_, at) => send(at)));
  const got = await receive();
  const left = got.filter((_, at) => at % 3 === 1);
  await ack(...got.filter((one) => !left.includes(one)).reverse());
  await Promise.all(left.map(({ handle }) => model.changeInvisible(caller, 'g', 't', handle, 0)));
  const again = [];
  while (again.length < left.length) again.push(...(await receive(LONG_POLL)));
  expect(again.map(bodyOf).sort()).toEqual(left.map(bodyOf).sort());
  expect(await receive()).toEqual([]);
});

test('apache/rocketmq#544: half messages with a check time of their own are all checked', async () => {
  const { model, caller, half } = await openTestNode();
  const checkedIds = new Set();
  model.addProducer({ caller, serves: () => true, check: ({ id }) => checkedIds.add(id) });
  await Promise.all([...'abc'].map((id) => half(id, { checkAfterMs: 1 })));
  await expect.poll(() => [...checkedIds].sort()).toEqual([...'abc']);
});

test('apache/rocketmq#6984: a delayed message that cannot be stored does not duplicate others due at the same time', async () => {
  let wall = Date.now();
  const { storage, send, bodies } = await openTestNode({ clock: { ...systemClock, wall: () => wall } });
  const large = 'x'.repeat(5000);
  await send('first');
  for (const body of ['a', large, 'b']) await send(body, { deliverAt: wall + 1 });
  await storage.alterTopic('t', { maxMessageBytes: 2000 });
  wall += 1;
  await expect.poll(() => bodies()).toEqual(['first', 'a', 'b']);
  await storage.alterTopic('t', { maxMessageBytes: null });
  wall += 60_000;
  await expect.poll(() => bodies()).toEqual(['first', 'a', 'b', large]);
});

test('apache/pulsar#21898: the time to live of a delayed message counts from its delivery', async () => {
  const { send, receive } = await openTestNode();
  const deliverAt = Date.now() + 50;
  await send('a', { deliverAt });
  const [{ storedAt }] = await receive(LONG_POLL);
  // expiry is computed from the record's timestamp
  expect(storedAt).toBeGreaterThanOrEqual(deliverAt);
});

test('apache/pulsar#11652, #23173: an ordered message that times out becomes a dead letter with its keys', async () => {
  const { model, caller, send, receive, pull, bodies } = await openTestNode();
  await model.setGroup(caller, 'g', { fifo: true, maxRetries: 1 });
  const fields = { messageGroup: 'm', keys: ['k'], tag: 'x' };
  for (const body of 'ab') await send(body, fields);
  const seen = [];
  for (const invisibleMs of [1, 1, 600_000]) seen.push(...(await receive({ ...LONG_POLL, invisibleMs })).map(bodyOf));
  expect(seen).toEqual([...'aab']);
  await expect.poll(() => bodies('%DLQ%g')).toEqual(['a']);
  expect((await pull({ topic: '%DLQ%g' })).messages).toMatchObject([fields]);
});
