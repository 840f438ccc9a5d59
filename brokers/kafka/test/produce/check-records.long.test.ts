import { decodeRecords, encodeBatch } from '@robustmq/core';
import { CODECS, checkBatch, writeCrc } from '@robustmq/core/internal/batch';
import { SeededRandom, VirtualClock } from '@robustmq/core/internal/testing';
import { compressFrameSync } from 'lz4-napi';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { openNode } from '../../../../core/test/storage/harness.ts';
import { cases } from '../../../../test/support/seeds.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { CoreClient } from '../support/core-client.ts';
import { produceTo } from '../support/requests.ts';

let storage = null;
let client = null;
beforeEach(async () => {
  ({ storage } = await openNode());
  await storage.createTopic('t');
  client = new CoreClient({}, { storage, clock: new VirtualClock() });
});
afterEach(() => storage.close());

const batchOf = (codec, bytes = 50) =>
  Buffer.from(
    encodeBatch(
      [1000, 3000, 2000].map((timestamp) => ({ timestamp, key: null, value: Buffer.alloc(bytes, 'abc') })),
      { codec },
    ),
  );
const partitionResponse = (answer) => answer.responses[0].partitionResponses[0];
const produced = async (batch) => partitionResponse(await client.call(0, 9, produceTo('t', { batch })));
const stored = async (offset) => (await storage.shard(storage.topic('t'), 0).read(offset, { maxBytes: 1 })).chunks[0];

/** Applies `change`, then corrects the length and CRC. */
function modifyBatch(batch, change) {
  change(batch);
  batch.writeInt32BE(batch.length - 12, 8);
  writeCrc(batch);
  return batch;
}

it.each(CODECS)(
  'garbage marked as %s is refused permanently, and corruption in transit as retryable',
  async (codec) => {
    expect(await produced(modifyBatch(batchOf(codec), (batch) => batch.fill(0x5a, 61)))).toMatchObject({
      errorCode: ERRORS.INVALID_RECORD,
    });
    for (const cut of [1, 3, 8])
      expect(await produced(modifyBatch(batchOf(codec).subarray(0, -cut), () => {}))).toMatchObject({
        errorCode: ERRORS.INVALID_RECORD,
      });
    expect(await produced(batchOf(codec).fill(0x5a, 61))).toMatchObject({ errorCode: ERRORS.CORRUPT_MESSAGE });
    expect(await produced(batchOf(codec))).toMatchObject({ errorCode: 0, baseOffset: 0 });
  },
);

it.each(CODECS)('any accepted %s batch with a changed byte can be decoded', async (codec) => {
  const random = new SeededRandom(7);
  for (let i = 0; i < cases(300); i++) {
    const at = (batch) => 21 + Math.floor(random.next() * (batch.length - 21));
    const { errorCode, baseOffset } = await produced(
      modifyBatch(batchOf(codec, 5), (batch) => batch.writeUInt8(Math.floor(random.next() * 256), at(batch))),
    );
    expect(errorCode).not.toBe(ERRORS.UNKNOWN_SERVER_ERROR);
    if (errorCode === 0) expect(decodeRecords(await stored(baseOffset))).toHaveLength(3);
  }
});

it('a batch that decompresses to more than other protocols can read is refused', async () => {
  const MIB = 1024 * 1024;
  expect(await produced(batchOf('zstd', 22 * MIB))).toMatchObject({ errorCode: ERRORS.INVALID_RECORD });
  expect(await produced(batchOf('zstd', 21 * MIB))).toMatchObject({ errorCode: 0, baseOffset: 0 });
  expect(decodeRecords(await stored(0))).toHaveLength(3);
});

it('LZ4 frame checksums are verified, since clients fail on wrong ones', async () => {
  const frame = compressFrameSync(batchOf('none').subarray(61), { contentChecksum: true, blockChecksums: true });
  const framed = (change) => modifyBatch(Buffer.concat([batchOf('lz4').subarray(0, 61), frame]), change);
  expect(await produced(framed(() => {}))).toMatchObject({ errorCode: 0 });
  for (const at of [6, frame.length - 9, frame.length - 1])
    expect((await produced(framed((batch) => batch[61 + at]++))).errorMessage).toContain('a wrong checksum');
});

it('a batch that is decoded asynchronously is still stored before the next batch', async () => {
  for (const batch of [batchOf('gzip', 1_000_000), batchOf('none')]) client.send(0, 9, produceTo('t', { batch }));
  expect([partitionResponse(await client.answer(0, 9)), partitionResponse(await client.answer(0, 9))]).toMatchObject([
    { baseOffset: 0 },
    { baseOffset: 3 },
  ]);
});

it('an incorrect maxTimestamp is corrected, unless the checksum is wrong too', async () => {
  const withMaxTimestamp = (time) => modifyBatch(batchOf('snappy'), (batch) => batch.writeBigInt64BE(time, 35));
  for (const time of [-1n, 999n, 2000n, 3001n, 9000n])
    expect(checkBatch(await stored((await produced(withMaxTimestamp(time))).baseOffset)).maxTimestamp).toBe(3000);
  expect((await produced(batchOf('none').fill(0xff, 35, 43))).errorCode).toBe(ERRORS.CORRUPT_MESSAGE);
});

it('LogAppendTime can be set by the topic, but not by a client', async () => {
  expect((await produced(modifyBatch(batchOf('none'), (batch) => batch.writeInt16BE(8, 21)))).errorCode).toBe(
    ERRORS.INVALID_TIMESTAMP,
  );
  const configs = [{ name: 'message.timestamp.type', configOperation: 0, value: 'LogAppendTime' }];
  await client.call(44, 1, { resources: [{ resourceType: 2, resourceName: 't', configs }], validateOnly: false });
  const now = client.clock.wall();
  expect(await produced(batchOf('zstd'))).toMatchObject({ errorCode: 0, logAppendTimeMs: now });
  expect(decodeRecords(await stored(0)).map(({ timestamp }) => timestamp)).toEqual([now, now, now]);
});

it('a resent batch is answered with the append time that consumers see', async () => {
  const configs = [{ name: 'message.timestamp.type', configOperation: 0, value: 'LogAppendTime' }];
  await client.call(44, 1, { resources: [{ resourceType: 2, resourceName: 't', configs }], validateOnly: false });
  const producer = { id: 1, epoch: 0, sequence: 0 };
  const send = () => produced(Buffer.from(encodeBatch([{ timestamp: 1, key: null, value: null }], { producer })));
  await send();
  await client.clock.advance(5000);
  const [{ timestamp }] = decodeRecords(await stored(0));
  expect(await send()).toMatchObject({ errorCode: 0, baseOffset: 0, logAppendTimeMs: timestamp });
});
