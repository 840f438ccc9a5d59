import { encodeBatch } from '@robustmq/core';
import { afterEach, expect, test } from 'vitest';
import { bodyOf, closeTestNodes, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

/**
 * Creates a topic in which record `n` has the timestamp `n` and the id `id-n`. Returns a function that looks up
 * messages in it.
 */
async function topicOf(count, recordOf) {
  const { model, caller, storage } = await openTestNode();
  await model.setTopic(caller, 't', 1);
  const shard = storage.shard(storage.topic('t'), 0);
  for (let n = 0; n < count; n++) {
    const { key, value = Buffer.from(`${n}`), ttl } = recordOf(n);
    const headers = [{ key: 'robust.rocketmq.id', value: Buffer.from(`id-${n}`) }];
    if (ttl) headers.push({ key: 'robust.ttl', value: Buffer.from(ttl) });
    await shard.append([encodeBatch([{ timestamp: n, key: Buffer.from(key), value, headers }])]);
  }
  return (value, more) => model.lookUp(caller, { topic: 't', by: 'key', value, from: 0, to: 1e15, max: 1000, ...more });
}

const offsetsOf = (messages) => messages.map(({ offset }) => offset);

test('a lookup finds the newest 64 unexpired messages in its time range', async () => {
  const find = await topicOf(200, (n) => ({ key: `all k${n}`, ttl: n === 198 && '1' }));
  expect((await find('all', { max: 3 })).map(bodyOf)).toEqual(['199', '197', '196']);
  expect(await find('all')).toHaveLength(64);
  expect(offsetsOf(await find('all', { from: 10, to: 12 }))).toEqual([12, 11, 10]);
  for (let n = 0; n < 198; n += 7) {
    expect(offsetsOf(await find(`k${n}`))).toEqual([n]);
    expect(offsetsOf(await find(`id-${n}`, { by: 'id' }))).toEqual([n]);
  }
  expect(await find('none')).toEqual([]);
});

test('a lookup finds a message behind more than 64 MiB that were written without an index', async () => {
  const value = Buffer.alloc(1 << 19);
  const find = await topicOf(132, (n) => ({ key: `all k${n}`, value }));
  expect(offsetsOf(await find('k0'))).toEqual([0]);
  expect(offsetsOf(await find('k0', { to: 5 }))).toEqual([0]);
  expect(offsetsOf(await find('id-0', { by: 'id' }))).toEqual([0]);
  expect(await find('all')).toHaveLength(8);
});

test("a topic that is deleted while a lookup waits for its turn does not block the user's later lookups", async () => {
  const { model, caller, storage } = await openTestNode();
  for (const name of ['gone', 'kept']) await model.setTopic(caller, name, 1);
  const find = (topic) => model.lookUp(caller, { topic, by: 'key', value: 'k', from: 0, to: 1e15, max: 1 });
  const shard = storage.shard(storage.topic('kept'), 0);
  const gate = Promise.withResolvers();
  const offsets = shard.offsets.bind(shard);
  shard.offsets = () => gate.promise.then(offsets);
  const lookups = Promise.allSettled([find('kept'), find('gone'), find('kept')]);
  await storage.deleteTopic('gone');
  gate.resolve();
  expect((await lookups).map(({ status }) => status)).toEqual(['fulfilled', 'rejected', 'fulfilled']);
}, 10_000);
