import { expect, onTestFinished, test, vi } from 'vitest';
import { batch, openNode, shardOf } from '../../../../core/test/storage/harness.ts';
import { TurnBatch } from '../../src/produce/turn-batch.ts';
import { CoreClient } from '../support/core-client.ts';

const PRODUCE = 0;

test('the small requests that follow the first of an event loop turn reach the engine as one append', async () => {
  const { storage } = await openNode();
  onTestFinished(() => storage.close());
  const shard = await shardOf(storage, 't');
  await shard.append([batch(['opens the segment'])]);
  const appends = vi.spyOn(shard.log.open.writer, 'append');
  const clients = Array.from({ length: 10 }, () => new CoreClient({}, { storage }));
  for (const client of clients) {
    client.services.turnBatch = clients[0].services.turnBatch;
    const topicData = [{ name: 't', partitionData: [{ index: 0, records: [batch(['a'])] }] }];
    // microtasks run between these callbacks, as between those of sockets
    setImmediate(() => client.send(PRODUCE, 9, { transactionalId: null, acks: -1, timeoutMs: 1000, topicData }));
  }
  for (const [at, client] of clients.entries())
    expect((await client.answer(PRODUCE, 9)).responses[0].partitionResponses).toMatchObject([{ baseOffset: at + 1 }]);
  expect(appends.mock.calls.map(([batches]) => batches.length)).toEqual([1, 9]);
});

test('connections that take turns all wait, and one that is alone again schedules nothing', async () => {
  const turns = new TurnBatch();
  const [a, b] = [{}, {}];
  void turns.join(a, 100);
  await turns.join(b, 100);
  const ended = turns.join(a, 100);
  expect(ended).toBeInstanceOf(Promise);
  expect(turns.join(b, 100)).toBe(ended);
  await ended;
  const scheduled = vi.spyOn(globalThis, 'setImmediate');
  onTestFinished(() => scheduled.mockRestore());
  expect(turns.join(b, 100)).toBeUndefined();
  expect(scheduled).not.toHaveBeenCalled();
});
