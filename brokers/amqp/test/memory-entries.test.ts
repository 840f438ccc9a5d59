import { SeededRandom } from '@robustmq/core/testing';
import { expect, test, vi } from 'vitest';
import { MemoryEntries } from '../src/topology/memory-entries.ts';

test("a restarted node gets the entries although the first call used its predecessor's connection", async () => {
  const call = vi.fn().mockRejectedValueOnce(new Error('closed')).mockResolvedValue(true);
  const entries = new MemoryEntries({ set() {} }, { call, isUnresponsive: () => true }, new SeededRandom(1));
  entries.set('queue', { kind: 'queue' });
  await entries.resync(3);
  expect(call.mock.calls.map(([, , { news }]) => news.length)).toEqual([3, 3]);
});
