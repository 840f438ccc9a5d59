import { type Codec, encodeBatch, type Storage } from '@robustmq/core';
import { type RecordTimes, validateRecordTimes, writeCrc } from '@robustmq/core/internal/batch';
import { MemoryShare } from '@robustmq/core/internal/runtime';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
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
async function setUp(options: CoreClientOptions = {}) {
  const { storage, close } = await openNode();
  onTestFinished(close);
  const shard = storage.shard(await storage.createTopic('t'), 0);
  const jobs: (() => void)[] = [];
  const validate = (batch: Uint8Array) =>
    new Promise<RecordTimes | undefined>((resolve) =>
      jobs.push(() => {
        try {
          resolve(validateRecordTimes(batch, 2 ** 20));
        } catch {
          resolve(undefined);
        }
      }),
    );
  const memory = new MemoryShare('in flight', 2 ** 26);
  const client = new CoreClient<Storage>(
    { ...options, memory, validation: { validate } },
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
      for (const answer of jobs.toReversed()) {
        answer();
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
  for (const batch of [invalid, batchOf('zstd', 'b'.repeat(2 ** 21)), batchOf('lz4', 'c')]) produce(batch);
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
