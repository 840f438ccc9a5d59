import { expect, it } from 'vitest';
import { FramePool } from '../src/runtime/frame-pool.ts';

const KIB = 1024;

it('reuses memory at the requested length, and never hands out one buffer twice at a time', () => {
  const pool = new FramePool(1000 * KIB);
  const first = pool.take(100 * KIB);
  expect(pool.take(100 * KIB).buffer).not.toBe(first.buffer);
  pool.give(first);
  pool.give(first);
  const again = pool.take(70 * KIB);
  expect([again.buffer === first.buffer, again.length]).toEqual([true, 70 * KIB]);
  expect(pool.take(70 * KIB).buffer).not.toBe(first.buffer);
});

it('ignores buffers that it did not allocate', () => {
  const pool = new FramePool(1000 * KIB);
  pool.give(Buffer.alloc(100 * KIB));
  expect(pool.freeBytes).toBe(0);
});

it('stays within its limit, keeping the most recently used buffers', () => {
  const pool = new FramePool(256 * KIB);
  const [old, large, huge] = [pool.take(100 * KIB), pool.take(150 * KIB), pool.take(300 * KIB)];
  for (const frame of [old, large, huge]) pool.give(frame);
  expect(pool.freeBytes).toBe(192 * KIB);
  expect(pool.take(150 * KIB).buffer).toBe(large.buffer);
});
