import { noopMetrics, type StorageAdapter, silentLogger } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, test } from 'vitest';
import { Queues } from '../../src/queue/queues.ts';
import { FakeStorage } from '../fake-storage.ts';

const acquire = (storage: StorageAdapter): Queues =>
  Queues.acquire({ storage, clock: new VirtualClock(), node: { id: 1 }, logger: silentLogger, metrics: noopMetrics });

test('brokers on a storage share their queues until the last releases them', async () => {
  const storage = new FakeStorage();
  const [first, second, elsewhere] = [acquire(storage), acquire(storage), acquire(new FakeStorage())];
  expect(second).toBe(first);
  expect(elsewhere).not.toBe(first);
  await first.release();
  const third = acquire(storage);
  expect(third).toBe(first);
  await Promise.all([second.release(), third.release(), elsewhere.release()]);
  const next = acquire(storage);
  expect(next).not.toBe(first);
  await next.release();
});

test('a wrapper that forwards to a storage does not run a second state machine on its log', async () => {
  const storage = new FakeStorage();
  const [direct, wrapped] = [acquire(storage), acquire(new Proxy(storage, {}))];
  expect(wrapped).toBe(direct);
  await Promise.all([direct.release(), wrapped.release()]);
});
