import { VirtualClock } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { SharedReads } from '../../src/fetch/shared-reads.ts';

const OPTIONS = { maxBytes: 1000, isolation: 'committed' };

/** The first read of the shard is running. Later ones return `own`. */
function withRunningRead() {
  const clock = new VirtualClock();
  const running = Promise.withResolvers();
  const results = [running.promise];
  const shard = { read: () => results.pop() ?? Promise.resolve('own') };
  const reads = new SharedReads(clock);
  void reads.read(shard, 5, OPTIONS);
  return { clock, running, shard, reads };
}

test('an identical read shares the result, until it has arrived', async () => {
  const { running, shard, reads } = withRunningRead();
  const joined = reads.read(shard, 5, { ...OPTIONS });
  running.resolve('shared');
  expect(await joined).toBe('shared');
  expect(await reads.read(shard, 5, OPTIONS)).toBe('own');
});

test.each([
  ['shard', (shard) => [{ ...shard }, 5, OPTIONS]],
  ['offset', (shard) => [shard, 6, OPTIONS]],
  ['size', (shard) => [shard, 5, { ...OPTIONS, maxBytes: 10 }]],
  ['isolation', (shard) => [shard, 5, { ...OPTIONS, isolation: 'stable' }]],
])('a read with another %s is not shared', async (_, argumentsFor) => {
  const { running, shard, reads } = withRunningRead();
  const other = reads.read(...argumentsFor(shard));
  running.resolve('shared');
  expect(await other).toBe('own');
});

test('a consumer that disconnects does not fail the read of another', async () => {
  const { running, shard, reads } = withRunningRead();
  const joined = reads.read(shard, 5, OPTIONS);
  running.reject(new Error('aborted'));
  expect(await joined).toBe('own');
});

test('a read that hangs is not joined', async () => {
  const { clock, shard, reads } = withRunningRead();
  await clock.advance(10);
  expect(await reads.read(shard, 5, OPTIONS)).toBe('own');
});
