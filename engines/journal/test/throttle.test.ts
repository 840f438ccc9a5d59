import { sleep } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { throttle } from '../src/upkeep/throttle.ts';

test.each([1, 2, 3])('background work follows the rate as appends turn slow and fast (seed %i)', async (seed) => {
  const random = new SeededRandom(seed);
  const clock = new VirtualClock();
  let isSlow = false;
  const synced = () => sleep({ clock }, (isSlow ? 21 : 0) + Math.floor(random.next() * 20));
  const { signal } = new AbortController();
  const pace = throttle({ clock, signal, bytesPerSecond: 1000, slowAppendMs: 20, synced });
  let copied = 0;
  const copy = async () => {
    for (;;) {
      const bytes = 50 + Math.floor(random.next() * 50);
      await pace(bytes);
      copied += bytes;
    }
  };
  for (let copies = 0; copies < seed; copies++) void copy();
  for (isSlow of [false, true, false, true]) {
    await clock.advance(2000);
    copied = 0;
    await clock.advance(10_000);
    expect(Math.abs(copied - (isSlow ? 5000 : 10_000))).toBeLessThan(100);
  }
});
