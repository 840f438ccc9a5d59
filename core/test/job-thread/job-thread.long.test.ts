import { once } from 'node:events';
import { JobFailed, JobThread } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Job } from './worker.ts';

function open(options = {}) {
  const [clock, onFailure, onSlow] = [new VirtualClock(), vi.fn(), vi.fn()];
  const entry = [import.meta.url, 'worker'] as const;
  const thread = new JobThread({ name: 'test', what: 'the job', entry, clock, onFailure, onSlow, ...options });
  onTestFinished(() => thread.close());
  const run = (action: Job['action'], more = {}) => thread.run({ action, ...more }).catch((error) => error);
  /** Returns once the worker is blocked in a job. */
  const block = async (limitMs?: number) => {
    const gate = new Int32Array(new SharedArrayBuffer(4));
    const outcome = run('wait', { gate, limitMs });
    await expect.poll(() => Atomics.load(gate, 0), { timeout: 30_000 }).toBe(1);
    const release = () => Atomics.store(gate, 0, 2) && Atomics.notify(gate, 0);
    return { outcome, release };
  };
  return { thread, clock, onFailure, onSlow, run, block };
}

test('a job can ask for a value, and a refused job does not end the thread', async () => {
  const { thread, run } = open();
  expect(await thread.run({ action: 'ask' }, { supply: (key) => 2 * key })).toBe(42);
  expect(await run('refuse')).toBeInstanceOf(JobFailed);
  expect(thread.isReady).toBe(true);
});

test.each(['crash', 'exit', 'allocate'] as const)('after "%s" ends the thread, a new one starts', async (action) => {
  const { run, onFailure } = open({ heap: { maxOldGenerationSizeMb: 48 } });
  expect(await run(action)).toMatchObject({ code: 'IO_ERROR', retryable: true });
  expect(await run('answer')).toBe('done');
  expect(onFailure).toHaveBeenCalledOnce();
});

test('a hung thread fails all its jobs, even while new ones arrive', async () => {
  const { run, block, clock } = open();
  const { outcome } = await block();
  await clock.advance(59_000);
  const waiting = run('answer');
  expect(clock.pending).toBe(1);
  await clock.advance(1000);
  expect([await outcome, await waiting]).toMatchObject([{ code: 'TIMEOUT' }, { code: 'TIMEOUT' }]);
  expect(await run('answer')).toBe('done');
});

test('a step that exceeds its time limit is reported as slow, and then fails alone', async () => {
  const { run, block, clock, onSlow } = open();
  const { outcome } = await block(5000);
  const waiting = run('answer');
  await clock.advance(2000);
  expect(onSlow).toHaveBeenCalledOnce();
  await clock.advance(4000);
  expect([await outcome, await waiting]).toMatchObject([{ code: 'TIMEOUT' }, 'done']);
});

test('a step that exceeds the heap fails alone', async () => {
  const { run } = open({ heap: { maxOldGenerationSizeMb: 48 } });
  const outcomes = await Promise.all([run('allocate', { limitMs: 1000 }), run('answer')]);
  expect(outcomes).toEqual([new JobFailed('it takes more than 48 MB of memory'), 'done']);
});

test('a pause of the process counts as one tick', async () => {
  const time = new VirtualClock();
  const clock = { monotonic: () => time.monotonic(), timer: (_, run) => time.timer(3_600_000, run) };
  const { outcome, release } = await open({ clock }).block(5000);
  await time.advance(2 * 3_600_000);
  release();
  expect(await outcome).toBe('done');
});

test('an idle thread ends without a failure, and starts again', async () => {
  const { run, clock, onFailure } = open();
  const [[worker]] = await Promise.all([once(process, 'worker'), run('answer')]);
  await Promise.all([once(worker, 'exit'), clock.advance(300_000)]);
  expect(clock.pending).toBe(0);
  expect(await run('answer')).toBe('done');
  expect(onFailure).not.toHaveBeenCalled();
});

test('closing ends the thread and rejects running, waiting and later jobs', async () => {
  const { thread, run, block, clock } = open();
  const [[worker], { outcome }] = await Promise.all([once(process, 'worker'), block()]);
  const waiting = run('answer');
  await thread.close();
  expect(worker.threadId).toBe(-1);
  for (const one of [outcome, waiting, run('answer')]) expect(await one).toMatchObject({ code: 'CLOSED' });
  expect(clock.pending).toBe(0);
});
