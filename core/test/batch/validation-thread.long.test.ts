import { Worker } from 'node:worker_threads';
import { type Codec, encodeBatch } from '@robustmq/core';
import { CODECS, peekRecordTimes, validateRecords, writeCrc } from '@robustmq/core/internal/batch';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it, vi } from 'vitest';
import { startThreads } from './start-threads.ts';

const MIB = 1024 * 1024;

function batchOf(codec: Codec, time: number, value: Uint8Array = Buffer.alloc(100, 'abc')): Uint8Array {
  return encodeBatch(
    [time + 1, time + 2, time].map((timestamp) => ({ timestamp, key: null, value })),
    { codec },
  );
}

function jobOf(...batches: Uint8Array[]) {
  const ranges = batches.flatMap(({ length }, at) => [Buffer.concat(batches.slice(0, at)).length, length]);
  return { memory: new Uint8Array(Buffer.concat(batches)).buffer, ranges };
}

function verdictOf(validate, batch: Uint8Array) {
  try {
    const { min, max } = validate(batch, 2 * MIB);
    return { min, max };
  } catch (error) {
    return `${error}`;
  }
}

it.each(CODECS)('%s batches get the same verdict in reused memory as in new memory', (codec) => {
  const random = new SeededRandom(3);
  // below the size of the reused memory, above it, and above the limit
  for (const bytes of [0, 100, 300_000, 500_000, 100, 800_000, 5000]) {
    const batch = batchOf(codec, bytes, Buffer.alloc(bytes, 'some text'));
    const expected = bytes < 800_000 || codec === 'none' ? { min: bytes, max: bytes + 2 } : expect.any(String);
    expect(verdictOf(peekRecordTimes, batch)).toEqual(expected);
    for (let i = 0; i < 10; i++) {
      const damaged = Buffer.from(batch);
      damaged[61 + Math.floor(random.next() * (batch.length - 61))] = Math.floor(random.next() * 256);
      expect(verdictOf(peekRecordTimes, damaged)).toEqual(verdictOf(validateRecords, damaged));
    }
  }
});

it('skimming gives the verdict of the cursor, whatever is in the records', () => {
  const random = new SeededRandom(7);
  const pick = (items) => items[Math.floor(random.next() * items.length)];
  const field = () =>
    pick([null, ...[0, 1, 2, 63, 64, 200].map((length) => Buffer.alloc(length, pick([0, 1, 2, 0x80])))]);
  const deltas = [0, 1, -1, 63, 64, -65, 8191, 8192, 2 ** 20 - 1, 2 ** 20, -(2 ** 20), -(2 ** 20) - 1, 2 ** 40];
  const verdicts = { valid: 0, invalid: 0 };
  for (let round = 0; round < 3000; round++) {
    const base = pick([-1, 0, 1.7e12, 2 ** 53 - 1 - 2 ** 40]);
    const records = Array.from({ length: pick([1, 2, 3, 70]) }, (_, at) => ({
      timestamp: base + (at === 0 ? 0 : pick(deltas.slice(0, pick([7, deltas.length])))),
      key: field(),
      value: round % 100 === 0 && at === 0 ? Buffer.alloc(pick([8192, MIB - 100, MIB])) : field(),
      headers: Array.from({ length: pick([0, 0, 1, 3]) }, () => ({ key: pick(['', 'k']), value: field() })),
    }));
    const batch = encodeBatch(records, pick([{}, {}, {}, { logAppendTime: 5 }]));
    for (let changes = 0; changes < 10; changes++) {
      const changed = Buffer.from(batch);
      const at = 57 + Math.floor(random.next() * Math.min(batch.length - 57, pick([24, 1000])));
      if (changes > 0) changed[at] = pick([0, 1, 2, 3, 0x7f, 0x80, 0xff, changed[at] + 2, changed[at] - 2]);
      const expected = verdictOf(validateRecords, changed);
      expect(verdictOf(peekRecordTimes, changed)).toEqual(expected);
      verdicts[typeof expected === 'string' ? 'invalid' : 'valid']++;
    }
  }
  expect(Math.min(verdicts.valid, verdicts.invalid)).toBeGreaterThan(5000);
});

it('a thread confirms only intact, valid batches of a limited size, and returns their memory', async () => {
  const threads = await startThreads();
  for (const codec of CODECS) {
    const [invalid, damaged] = [batchOf(codec, 5).fill(0x5a, 61), batchOf(codec, 5).fill(9, 17, 21)];
    writeCrc(invalid);
    const batches = [invalid, batchOf(codec, 5), damaged, new Uint8Array(0), batchOf(codec, 8)];
    const job = jobOf(...batches);
    const answer = threads.validate(job);
    expect(job.memory.detached).toBe(true);
    expect(await answer).toEqual({
      memory: jobOf(...batches).memory,
      times: [NaN, NaN, 5, 7, NaN, NaN, NaN, NaN, 8, 10],
    });
  }
  expect((await threads.validate(jobOf(batchOf('zstd', 5, Buffer.alloc(2 * MIB))))).times).toEqual([NaN, NaN]);
});

it('threads start as the load needs them, and an overload is left to the caller', async () => {
  const threads = await startThreads({ count: 2 });
  const burst = async () => {
    const jobs = Array.from({ length: 100 }, (_, time) => jobOf(batchOf('none', time)));
    const answers = await Promise.all(jobs.map((job) => threads.validate(job)));
    for (const [time, answer] of answers.entries())
      if (answer === undefined) expect(jobs[time].memory.detached).toBe(false);
      else expect(answer.times).toEqual([time, time + 2]);
    return answers.filter(Boolean).length;
  };
  expect(await burst()).toBe(32);
  await expect.poll(burst).toBe(64);
});

it('if a thread fails, so do its jobs, and batches are left to the caller until a new one has started', async () => {
  const [clock, onError] = [new VirtualClock(), vi.fn()];
  const threads = await startThreads({ clock, onError });
  const validate = () => threads.validate(jobOf(batchOf('lz4', 1)));
  const failure = new Error('out of memory');
  vi.spyOn(Worker.prototype, 'postMessage').mockImplementationOnce(function (this: Worker) {
    setImmediate(() => this.emit('error', failure));
  });
  await expect(validate()).rejects.toMatchObject({ code: 'IO_ERROR', retryable: true });
  expect(onError).toHaveBeenCalledWith(failure);
  expect(validate()).toBeUndefined();
  await clock.advance(10_000);
  await expect.poll(validate).toMatchObject({ times: [1, 3] });
});
