import { type Codec, encodeBatch, type Storage, StorageError } from '@robustmq/core';
import { writeCrc } from '@robustmq/core/internal/batch';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import { startThreads } from '../../../../core/test/batch/start-threads.ts';
import { openNode, readAll } from '../../../../core/test/storage/harness.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { CoreClient, type CoreClientOptions, settled } from '../support/core-client.ts';
import { fetchOne, produceTo } from '../support/requests.ts';

const random = new SeededRandom(1);
const NOISE = Buffer.from(Array.from({ length: 40_000 }, () => Math.floor(random.next() * 256)));

/** A batch that is large enough for the thread, even when it is compressed. */
function batchOf(codec: Codec, value: string): Buffer {
  return Buffer.from(encodeBatch([{ timestamp: 1, key: NOISE, value: Buffer.from(value) }], { codec }));
}

/** The test decides when the thread answers each of its `jobs`. */
async function setUp(options: CoreClientOptions = {}, hasSpareCores = false) {
  const { storage, close } = await openNode();
  onTestFinished(close);
  const shard = storage.shard(await storage.createTopic('t'), 0);
  const threads = await startThreads();
  const jobs = [];
  const validate = (job) => {
    const result = threads.validate(job);
    return new Promise((resolve, reject) => jobs.push({ answer: () => result.then(resolve), reject }));
  };
  const memory = new MemoryShare('in flight', 2 ** 26);
  const client = new CoreClient<Storage>(
    { ...options, memory, validation: { validate, hasSpareCores } },
    { storage, clock: new VirtualClock() },
  );
  return {
    shard,
    client,
    memory,
    jobs,
    produce: (batch: Buffer) => client.send(0, 9, produceTo('t', { batch })),
    values: async () => (await readAll(shard)).map((record) => record.slice(record.lastIndexOf(':') + 1)),
    async answerInReverse() {
      for (const { answer } of jobs.toReversed()) {
        await answer();
        await settled();
      }
    },
  };
}

const answered = (fields: object) => ({ responses: [{ partitionResponses: [fields] }] });

it('pipelined batches are validated concurrently and stored in order, and other requests wait for them', async () => {
  const { client, jobs, produce, values, answerInReverse } = await setUp();
  produce(batchOf('lz4', 'a'));
  produce(batchOf('none', 'b'));
  produce(batchOf('zstd', 'c'));
  client.send(1, 11, fetchOne('t', 3));
  produce(batchOf('none', 'd'));
  await settled();
  expect([jobs.length, client.connection.inFlight, client.reading]).toEqual([2, 3, false]);
  await answerInReverse();
  for (const baseOffset of [0, 1, 2]) expect(await client.answer(0, 9)).toMatchObject(answered({ baseOffset }));
  await client.answer(1, 11);
  expect(await client.answer(0, 9)).toMatchObject(answered({ baseOffset: 3 }));
  expect([await values(), client.reading]).toEqual([['a', 'b', 'c', 'd'], true]);
});

it('a validated batch does not overtake one that waits for credit', async () => {
  const { client, shard, produce, values, answerInReverse } = await setUp();
  const [slow, fast] = [batchOf('lz4', 'slow and long'), batchOf('lz4', 'b')];
  let grant = (): void => {};
  let credit: Promise<void> | undefined = new Promise((resolve) => {
    grant = resolve;
  });
  vi.spyOn(shard, 'ready').mockImplementation((bytes) => (bytes === slow.length ? credit : undefined));
  for (const batch of [slow, fast]) produce(batch);
  await answerInReverse();
  expect(await values()).toEqual([]);
  credit = undefined;
  grant();
  for (const baseOffset of [0, 1]) expect(await client.answer(0, 9)).toMatchObject(answered({ baseOffset }));
});

it('a batch that the thread does not confirm is validated again, and refused only if it is invalid', async () => {
  const { client, produce, answerInReverse } = await setUp();
  const invalid = batchOf('zstd', 'a').fill(0x5a, 61);
  writeCrc(invalid);
  for (const batch of [invalid, batchOf('zstd', 'b'.repeat(2 ** 23)), batchOf('lz4', 'c')]) produce(batch);
  await answerInReverse();
  for (const fields of [{ errorCode: ERRORS.INVALID_RECORD }, { baseOffset: 0 }, { baseOffset: 1 }])
    expect(await client.answer(0, 9)).toMatchObject(answered(fields));
});

it('the thread gets no batch from a client that may not write', async () => {
  const { client, jobs, produce } = await setUp({ authorize: () => false });
  produce(batchOf('lz4', 'a'));
  expect(await client.answer(0, 9)).toMatchObject(answered({ errorCode: ERRORS.TOPIC_AUTHORIZATION_FAILED }));
  expect(jobs).toEqual([]);
});

it.each(['close', 'drain'])('started requests finish and release their memory after a %s', async (how) => {
  const { client, memory, produce, values, answerInReverse } = await setUp();
  for (const value of ['a', 'b']) produce(batchOf('lz4', value));
  if (how === 'close') client.connection.close('client');
  else client.connection.drain();
  expect(memory.used).toBeGreaterThan(0);
  await answerInReverse();
  await expect.poll(() => memory.used).toBe(0);
  expect([await values(), client.frames.length]).toEqual([['a', 'b'], how === 'drain' ? 2 : 0]);
});

it.each([
  [false, 0],
  [true, 2],
])(
  'with spare cores %s, %i large uncompressed requests visit a thread, and a wrong CRC is refused',
  async (spare, count) => {
    const { client, jobs, produce, values, answerInReverse } = await setUp({}, spare);
    const value = 'v'.repeat(200_000);
    const damaged = batchOf('none', value);
    damaged[100_000] ^= 1;
    for (const batch of [damaged, batchOf('none', value), batchOf('none', 'small')]) produce(batch);
    await settled();
    expect(jobs.length).toBe(count);
    await answerInReverse();
    for (const fields of [{ errorCode: ERRORS.CORRUPT_MESSAGE }, { baseOffset: 0 }, { baseOffset: 1 }])
      expect(await client.answer(0, 9)).toMatchObject(answered(fields));
    expect(await values()).toEqual([value, 'small']);
  },
);

it('the batches that the thread does not check come back with their request', async () => {
  const { client, jobs, values, answerInReverse } = await setUp();
  const request = produceTo('t', { batch: batchOf('lz4', 'a') });
  const [topic] = request.topicData;
  const partitionData = [null, Buffer.alloc(70, 1), batchOf('lz4', 'a'), batchOf('none', 'b')].map((records) => ({
    index: 0,
    records: records && [records],
  }));
  const unknown = { ...topic, name: 'no such topic' };
  client.send(0, 9, { ...request, topicData: [unknown, { ...topic, partitionData }] });
  await settled();
  expect(jobs.length).toBe(1);
  await answerInReverse();
  const { responses } = await client.answer(0, 9);
  expect(responses.map(({ partitionResponses }) => partitionResponses.map(({ baseOffset }) => baseOffset))).toEqual([
    [-1],
    [-1, -1, 0, 1],
  ]);
  expect(await values()).toEqual(['a', 'b']);
});

it('if a thread loses a request, the earlier ones are stored, no later one is, and all memory is released', async () => {
  const { client, jobs, memory, produce, values } = await setUp();
  for (const value of ['a', 'lost', 'c', 'd']) produce(batchOf('lz4', value));
  await settled();
  jobs[1].reject(new StorageError('IO_ERROR', 'the thread exited', { retryable: true }));
  await jobs[2].answer();
  await jobs[0].answer();
  await expect.poll(() => memory.used).toBe(0);
  await jobs[3].answer();
  await settled();
  expect([await values(), client.closed !== undefined, memory.used]).toEqual([['a'], true, 0]);
});
