import { expect, test } from 'vitest';
import { SharedResult } from '../../src/admin/shared-result.ts';

test('a slow result is reused for 10 s, but only by callers that accept a stale one', async () => {
  let now = 0;
  let reads = 0;
  const shared = new SharedResult({ monotonic: () => now }, async () => {
    now += 200;
    return ++reads;
  });
  await shared.get();
  now += 9000;
  expect(await shared.get({ mayBeStale: true })).toBe(1);
  expect(await shared.get()).toBe(2);
  now += 10_000;
  expect(await shared.get({ mayBeStale: true })).toBe(3);
});
