import { fakeAuthorizer } from '@robustmq/core/internal/testing';
import { afterEach, expect, test, vi } from 'vitest';
import { bodyOf, closeTestNodes, message, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

test("a query for one queue's offset does not visit the group's other offsets", async () => {
  const authorize = vi.fn(() => true);
  const { model, caller } = await openTestNode({ authorizer: fakeAuthorizer(authorize) });
  await model.setTopic(caller, 't', 10);
  const commit = (queue) => model.commitOffset(caller, 'g', { topic: 't', queue }, 100 + queue);
  const query = async (queue) => {
    authorize.mockClear();
    return { offsets: await model.offsets(caller, 'g', 't', queue), checks: authorize.mock.calls.length };
  };
  await commit(0);
  const { checks } = await query(0);
  await Promise.all([1, 2, 3, 4].map(commit));
  expect(await query(0)).toEqual({ checks, offsets: [{ topic: 't', queue: 0, offset: 100 }] });
  for (const queue of [-1, 9, 2 ** 40]) expect((await query(queue)).offsets).toEqual([]);
});

test('a lookup by key converts only the records that contain the key', async () => {
  const { model, caller, storage } = await openTestNode();
  await model.setTopic(caller, 't', 1);
  for (const each of [
    message('plain', { keys: ['a', 'clé'] }),
    message('grouped', { keys: ['clé'], messageGroup: 'group' }),
    message('longer key', { keys: ['clés'] }),
    message('no key'),
  ])
    await model.send(caller, 't', [each]);
  const others = Array.from({ length: 200 }, (_, at) => message(at, { keys: ['other'] }));
  await model.send(caller, 't', others);
  // each conversion reads the shard's index, which becomes the message's queue
  const indexReads = vi.spyOn(storage.shard(storage.topic('t'), 0), 'index', 'get');
  const found = await model.lookUp(caller, { topic: 't', by: 'key', value: 'clé', from: 0, to: 1e15, max: 10 });
  expect(found.map(bodyOf)).toEqual(['grouped', 'plain']);
  expect(indexReads).toHaveBeenCalled();
  expect(indexReads.mock.calls.length).toBeLessThan(others.length);
});
