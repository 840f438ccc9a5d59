import { afterEach, expect, test } from 'vitest';
import { bodyOf, closeTestNodes, modelOn, openTestNode } from './test-node.ts';

afterEach(closeTestNodes);

test('consumers that start while the state is loading wait for it', async () => {
  const before = await openTestNode();
  await before.send('first');
  await before.ack(...(await before.receive()));
  await before.send('second');
  await before.model.commitOffset(before.caller, 'g', { topic: 't', queue: 0 }, 1);
  await before.close();

  const loaded = Promise.withResolvers();
  const storage = withSlowState(before.storage, loaded.promise);
  const { model, caller, receive } = await modelOn({ storage, node: { id: 1 } });
  const offsets = model.offsets(caller, 'g', 't');
  const longPoll = receive({ maxWaitMs: 30_000 });
  // this poll delays loading for longer than the two requests above would normally keep retrying
  const shortPoll = await receive({ maxWaitMs: 3000 }).finally(loaded.resolve);
  expect(shortPoll).toEqual([]);
  // the long poll may already have taken its message
  expect((await offsets).map(({ delivered: _, ...position }) => position)).toEqual(
    [1, 0, 0, 0].map((offset, queue) => ({ topic: 't', queue, offset })),
  );
  expect((await longPoll).map(bodyOf)).toEqual(['second']);
});

/** Wraps `storage` so that reads of internal topics wait for `loaded`. */
function withSlowState(storage, loaded) {
  const slow = (shard) =>
    shard.topic.internal ? replacing(shard, { read: (...all) => loaded.then(() => shard.read(...all)) }) : shard;
  return replacing(storage, {
    shard: (...all) => slow(storage.shard(...all)),
    shards: (...all) => storage.shards(...all).map(slow),
  });
}

function replacing(target, methods) {
  const bound = (member) => (typeof member === 'function' ? member.bind(target) : member);
  return new Proxy(target, { get: (_, name) => methods[name] ?? bound(target[name]) });
}
