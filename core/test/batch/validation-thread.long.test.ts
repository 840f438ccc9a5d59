import { Worker } from 'node:worker_threads';
import { type Codec, encodeBatch } from '@robustmq/core';
import {
  CODECS,
  peekRecordTimes,
  ValidationThread,
  validateRecords,
  validateRecordTimes,
} from '@robustmq/core/internal/batch';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it, onTestFinished, vi } from 'vitest';

const MIB = 1024 * 1024;
const clock = new VirtualClock();

function batchOf(codec: Codec, time: number, value: Uint8Array = Buffer.alloc(100, 'abc')): Uint8Array {
  return encodeBatch(
    [time + 1, time + 2, time].map((timestamp) => ({ timestamp, key: null, value })),
    { codec },
  );
}

async function startThread(onError: (error: unknown) => void = () => {}): Promise<ValidationThread> {
  const thread = new ValidationThread(clock, onError);
  onTestFinished(() => thread.close());
  await expect.poll(() => thread.validate(batchOf('lz4', 1)), { timeout: 30_000 }).toBeDefined();
  return thread;
}

it.each(CODECS)('%s batches get the same verdict in reused memory as in new memory', (codec) => {
  const random = new SeededRandom(3);
  const verdictOf = (validate: typeof validateRecordTimes, batch: Uint8Array) => {
    try {
      const { min, max } = validate(batch, 2 * MIB);
      return { min, max };
    } catch (error) {
      return `${error}`;
    }
  };
  // below the size of the reused memory, above it, and above the limit
  for (const bytes of [0, 100, 300_000, 500_000, 100, 800_000, 5000]) {
    const batch = batchOf(codec, bytes, Buffer.alloc(bytes, 'some text'));
    const expected = bytes < 800_000 || codec === 'none' ? { min: bytes, max: bytes + 2 } : expect.any(String);
    expect(verdictOf(validateRecordTimes, batch)).toEqual(expected);
    expect(verdictOf(peekRecordTimes, batch)).toEqual(expected);
    for (let i = 0; i < 10; i++) {
      const damaged = Buffer.from(batch);
      damaged[61 + Math.floor(random.next() * (batch.length - 61))] = Math.floor(random.next() * 256);
      for (const validate of [validateRecordTimes, peekRecordTimes])
        expect(verdictOf(validate, damaged)).toEqual(verdictOf(validateRecords, damaged));
    }
  }
});

it('the thread confirms only valid batches of a limited size', async () => {
  const thread = await startThread();
  for (const codec of CODECS) {
    expect(await thread.validate(batchOf(codec, 5))).toEqual({ min: 5, max: 7 });
    expect(await thread.validate(batchOf(codec, 5).fill(0x5a, 61))).toBeUndefined();
  }
  expect(await thread.validate(batchOf('zstd', 5, Buffer.alloc(2 * MIB)))).toBeUndefined();
  expect(thread.validate(batchOf('none', 5, Buffer.alloc(3 * MIB)))).toBeUndefined();
});

it('each batch gets its own answer while the queue fills up and wraps around', async () => {
  const thread = await startThread();
  const random = new SeededRandom(5);
  const pending: Promise<void>[] = [];
  let declined = 0;
  for (let time = 0; time < 400; time++) {
    const batch = batchOf('none', time, Buffer.alloc(Math.floor(random.next() * (time < 200 ? 400_000 : 100))));
    let answer = thread.validate(batch);
    for (; answer === undefined; answer = thread.validate(batch)) {
      declined++;
      await pending.shift();
    }
    pending.push(answer.then((times) => expect(times).toEqual({ min: time, max: time + 2 })));
  }
  await Promise.all(pending);
  expect(declined).toBeGreaterThan(10);
});

it('if the thread fails, batches are left to the caller until a new thread has started', async () => {
  const onError = vi.fn();
  const thread = await startThread(onError);
  const failure = new Error('out of memory');
  vi.spyOn(Worker.prototype, 'postMessage').mockImplementationOnce(function (this: Worker) {
    setImmediate(() => this.emit('error', failure));
  });
  expect(await thread.validate(batchOf('lz4', 1))).toBeUndefined();
  expect(onError).toHaveBeenCalledWith(failure);
  expect(thread.validate(batchOf('lz4', 1))).toBeUndefined();
  await clock.advance(10_000);
  await expect.poll(() => thread.validate(batchOf('lz4', 1))).toEqual({ min: 1, max: 3 });
});
