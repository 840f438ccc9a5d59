import { expect, test } from 'vitest';
import { measureCost, NARROW, WIDE } from '../../bench/protocols/batch-cost/meter.ts';

// `npm run bench -- cost --allocators 20` shows where the bytes come from

test('a batch in a request for 1,000 partitions stays within its budget of promises and heap bytes', async () => {
  const { produce, fetch } = await measureCost(WIDE);
  expect.soft(produce.promises).toBeLessThan(1);
  expect.soft(produce.bytes).toBeLessThanOrEqual(1200);
  expect.soft(fetch.promises).toBeLessThan(1);
  expect.soft(fetch.bytes).toBeLessThanOrEqual(800);
  // a probe that counts nothing would pass the above
  expect(Math.min(produce.bytes, fetch.bytes)).toBeGreaterThan(100);
});

test('a request for one partition stays within its budget of promises and heap bytes', async () => {
  const { produce, fetch } = await measureCost(NARROW);
  // the node's timers add a fraction of a promise
  expect.soft(Math.round(produce.promises)).toBeLessThanOrEqual(2);
  expect.soft(produce.bytes).toBeLessThanOrEqual(7000);
  expect.soft(Math.round(fetch.promises)).toBeLessThanOrEqual(4);
  expect.soft(fetch.bytes).toBeLessThanOrEqual(7000);
  expect(produce.promises).toBeGreaterThan(0);
});
