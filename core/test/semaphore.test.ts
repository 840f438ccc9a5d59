import { expect, test, vi } from 'vitest';
import { Semaphore } from '../src/runtime/async/semaphore.ts';

test('aborting cancels waiting tasks, and a running task keeps its place', async () => {
  const semaphore = new Semaphore(1);
  const controller = new AbortController();
  const [started, finished] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const [cancelled, last] = [vi.fn(), vi.fn()];
  const hold = () => {
    started.resolve();
    return finished.promise;
  };
  const results = Promise.allSettled([
    semaphore.run(async () => {}),
    semaphore.run(hold, controller.signal),
    semaphore.run(cancelled, controller.signal),
    semaphore.run(last),
  ]);
  await started.promise;
  controller.abort(new Error('too late'));
  await new Promise(setImmediate);
  expect(last).not.toHaveBeenCalled();
  finished.resolve();
  expect((await results).map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled', 'rejected', 'fulfilled']);
  await expect(semaphore.run(cancelled, controller.signal)).rejects.toThrow('too late');
  expect(cancelled).not.toHaveBeenCalled();
});
