import { StorageError } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test, vi } from 'vitest';
import { retryWhileMoving } from '../../src/admin/while-moving.ts';

test('a call to a silent node is repeated, although it took longer to fail than the wait', async () => {
  const clock = new VirtualClock();
  const silent = () => sleep({ clock }, 10_000).then(() => Promise.reject(new StorageError('TIMEOUT', 'no answer')));
  const call = vi.fn().mockImplementationOnce(silent).mockResolvedValue('done');
  const result = retryWhileMoving(clock, call);
  await clock.advance(10_000);
  expect(await result).toBe('done');
});

test('a refused call is not repeated', async () => {
  const call = vi.fn().mockRejectedValue(new StorageError('TOPIC_UNKNOWN', 'no such topic'));
  await expect(retryWhileMoving(new VirtualClock(), call)).rejects.toThrow('no such topic');
  expect(call).toHaveBeenCalledOnce();
});
