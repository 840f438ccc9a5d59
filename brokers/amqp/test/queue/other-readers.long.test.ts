/** How long a work queue waits for its topic's other readers, in virtual time. */

import { servicesOf } from '@robustmq/core/internal/storage';
import { expect, onTestFinished, test } from 'vitest';
import { VirtualNode } from '../../../common/test/virtual-node.ts';
import { BUILT_IN, closeTestNodes, openStoreOn } from './test-node.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
/** A queue tries to trim this often. The idle time between two tries is skipped. */
const TRIM_MS = 600_000;

/** A queue that has finished three messages, and a reader that is owed them until `reader.from` changes. */
async function withReader(kind, earlierSettings?) {
  const node = await VirtualNode.open(undefined, BUILT_IN);
  const { clock, storage } = node;
  onTestFinished(() => clock.run(closeTestNodes()));
  const { store, declare } = openStoreOn(node.contextOf('amqp'), { keepAcknowledgedMs: TRIM_MS });
  const q = await clock.run(declare('q'));
  if (earlierSettings) await clock.run(storage.alterTopic('q', earlierSettings));
  const reader = { from: 0, isDown: false };
  const claims = async (questions) => {
    if (reader.isDown) throw new Error('the reader is down');
    return questions.map(({ topic, shard }) => ({ topicId: topic.id, shard, reader: 'other', from: reader.from }));
  };
  servicesOf(storage).readers.register('other', { ...kind, claims });
  await clock.run(q.putAll('abc'));
  for (let at = 0; at < 3; at++) (await clock.run(q.get())).settle('ack');
  const startAfter = async (ms) => {
    for (let passed = 0; passed < ms; passed += TRIM_MS) await clock.skipTo(clock.monotonic() + TRIM_MS);
    return storage.topic('q') ? (await clock.run(node.shard('q').offsets())).logStart : 'deleted';
  };
  return { reader, startAfter, deleteQueue: () => clock.run(store.destroy(q.identity)) };
}

test.each([
  ['this release', undefined],
  ['an earlier one', { retention: { ms: -1, bytes: -1 }, messageTtlMs: -1, cleanup: 'delete' }],
])('a group that has stalled is waited for seven days, in a topic of %s', async (_, settings) => {
  const { startAfter } = await withReader({ isOnlyForWorkQueues: true }, settings);
  expect([await startAfter(6 * DAY), await startAfter(2 * DAY)]).toEqual([0, 3]);
});

test("a group that has stalled keeps a deleted queue's topic for seven days", async () => {
  const { startAfter, deleteQueue } = await withReader({ isOnlyForWorkQueues: true });
  await deleteQueue();
  expect([await startAfter(6 * DAY), await startAfter(2 * DAY)]).toEqual([0, 'deleted']);
});

test('a durable reader is waited for beyond seven days, also after the queue is deleted', async () => {
  const { reader, startAfter, deleteQueue } = await withReader({});
  expect(await startAfter(10 * DAY)).toBe(0);
  reader.from = 1;
  expect(await startAfter(HOUR)).toBe(1);
  await deleteQueue();
  expect(await startAfter(10 * DAY)).toBe(1);
  reader.from = 3;
  expect(await startAfter(HOUR)).toBe('deleted');
});

test('nothing is deleted while a kind of reader cannot answer, but the queue can be', async () => {
  const { reader, startAfter, deleteQueue } = await withReader({ isOnlyForWorkQueues: true });
  Object.assign(reader, { from: 3, isDown: true });
  expect(await startAfter(HOUR)).toBe(0);
  await deleteQueue();
  expect(await startAfter(HOUR)).toBe(0);
  reader.isDown = false;
  expect(await startAfter(HOUR)).toBe('deleted');
});
