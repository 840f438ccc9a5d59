import { expect, test } from 'vitest';
import { HeldQueues, MAX_HELD_NAMES } from '../../src/bridges/held/queues.ts';

test('the index does not grow with the messages of a name', () => {
  const queues = new HeldQueues();
  for (let offset = 0; offset < 100_000; offset++) queues.add('key', offset, undefined);
  for (let offset = 0; offset < 50_000; offset++) queues.settle(['key', offset, offset - (offset % 10)]);
  expect(queues.count).toBe(50_000);
  expect(JSON.stringify(queues.all()).length).toBeLessThan(200);
});

test('names beyond the limit share a queue, which holds back no other name', () => {
  const queues = new HeldQueues();
  for (let offset = 0; offset < MAX_HELD_NAMES; offset++) queues.add(`${offset}`, offset, undefined);
  for (const name of ['a', 'b', 'c']) queues.add(queues.keyFor(name), queues.count, undefined);
  expect([queues.size, queues.count, queues.of('d')]).toEqual([MAX_HELD_NAMES + 1, MAX_HELD_NAMES + 3, undefined]);
});
