import { encodeBatch, StorageError } from '@robustmq/core';
import { SeededRandom } from '@robustmq/core/internal/testing';
import { expect, it, vi } from 'vitest';
import { openNode, readAll } from '../../../../core/test/storage/harness.ts';
import { seed } from '../../../../test/support/seeds.ts';
import { CoreClient, settled } from '../support/core-client.ts';
import { produceTo } from '../support/requests.ts';

const REQUESTS = 300;
const IN_FLIGHT = 8;

it(`a Produce buffer is reused only after its append has succeeded (seed ${seed})`, async () => {
  const random = new SeededRandom(seed);
  const { storage, close } = await openNode();
  const shard = storage.shard(await storage.createTopic('t'), 0);
  const append = shard.append.bind(shard);
  const usedBuffers = new Set<ArrayBufferLike>();
  /** Buffers that a failed engine may still read, with their contents at the time of the failure. */
  const failedAppends: { readonly batch: Uint8Array; readonly was: Buffer }[] = [];
  const overwrittenAppends: number[] = [];
  let appends = 0;
  vi.spyOn(shard, 'append').mockImplementation(async (batches, options) => {
    const [batch = Buffer.of()] = batches;
    const number = appends++;
    usedBuffers.add(batch.buffer);
    const isLost = random.next() < 0.1;
    const result = isLost ? undefined : await append(batches, options);
    const was = Buffer.from(batch);
    for (let turns = Math.floor(random.next() * 10); turns > 0; turns--) await settled();
    if (!was.equals(batch)) overwrittenAppends.push(number);
    if (result !== undefined) return result;
    failedAppends.push({ batch, was });
    throw new StorageError('TIMEOUT', 'the engine did not respond', { outcome: 'unknown' });
  });

  const client = new CoreClient({}, { storage });
  const stored: string[] = [];
  for (let sent = 0; sent < REQUESTS; sent += IN_FLIGHT) {
    const values = Array.from({ length: IN_FLIGHT }, (_, i) =>
      `${sent + i} `.repeat(12_000 + Math.floor(random.next() * 30_000)),
    );
    for (const value of values) {
      const batch = Buffer.from(encodeBatch([{ timestamp: 1, key: null, value: Buffer.from(value) }]));
      const frame = client.frame(0, 8, produceTo('t', { batch }));
      // sent in chunks as from a socket, so the first 64 KiB announce a larger frame
      for (let at = 0; at < frame.length; at += 70_000) client.connection.receive(frame.subarray(at, at + 70_000));
    }
    for (const value of values) {
      const { responses } = (await client.answer(0, 8)) as {
        responses: { partitionResponses: { errorCode: number }[] }[];
      };
      if (responses[0]?.partitionResponses[0]?.errorCode === 0) stored.push(value);
    }
  }

  expect(overwrittenAppends).toEqual([]);
  expect(failedAppends.filter(({ batch, was }) => !was.equals(batch))).toEqual([]);
  expect((await readAll(shard)).map((record) => record.slice(record.indexOf(':') + 1))).toEqual(stored);
  // the test proves nothing unless buffers were reused
  expect(usedBuffers.size).toBeLessThan(REQUESTS / 2);
  client.connection.close('client');
  await close();
}, 60_000);
