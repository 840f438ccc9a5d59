import { expect, test } from 'vitest';
import { ReaderCache } from '../src/shard/read/reader-cache.ts';

test('the least recently used reader is closed once, and not before its last read ends', async () => {
  const cache = new ReaderCache();
  const closed = [];
  const read = (key, use = async () => {}) =>
    cache.use(key, async () => ({ close: async () => closed.push(key) }), use);
  const slow = Promise.withResolvers();
  await read('used again');
  const reading = read('busy', () => slow.promise);
  for (let at = 0; at < 254; at++) await read(`${at}`);
  for (const key of ['used again', 'new', 'newer']) await read(key);
  expect([cache.size, closed]).toEqual([256, ['0']]);
  slow.resolve();
  await reading;
  expect(closed).toEqual(['0', 'busy']);
  await cache.close();
  expect([closed.length, new Set(closed).size]).toEqual([258, 258]);
});
