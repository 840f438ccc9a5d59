import { type CompressionAlgorithmValue, createRecordsBatch, Reader, readRecordsBatches } from '@platformatic/kafka';
import { CODECS, checkBatch, packBatch, RecordCursor } from '@robustmq/core/internal/batch';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { cases } from '../../../test/support/seeds.ts';
import { firstRecordAtOrAfter } from '../../src/batch/records.ts';
import {
  type Codec,
  decodeRecords,
  encodeBatch,
  isStorageError,
  patchOffsetAndEpoch,
  type RecordToWrite,
} from '../../src/index.ts';
import { CLIENT_BATCHES } from './client-batches.ts';

const bytes = fc.uint8Array({ maxLength: 60 }).map((array) => Buffer.from(array));
const bytesOrNull = fc.option(bytes);
const record: fc.Arbitrary<RecordToWrite> = fc.record({
  timestamp: fc.oneof(
    fc.integer({ min: 1_700_000_000_000, max: 1_700_000_100_000 }),
    fc.constant(-1),
    fc.integer({ min: -1, max: 2 ** 52 }),
  ),
  key: bytesOrNull,
  value: bytesOrNull,
  headers: fc.array(fc.record({ key: fc.string({ unit: 'binary' }), value: bytesOrNull }), { maxLength: 4 }),
});
const records = fc.array(record, { minLength: 1, maxLength: 30 });

describe('encodeBatch and decodeRecords', () => {
  it.each(CODECS)('%s: every record round-trips, and null stays distinct from empty', async (codec) => {
    await fc.assert(
      fc.property(records, fc.nat(2 ** 40), (written, baseOffset) => {
        const batch = encodeBatch(written, { codec, baseOffset });
        expect(checkBatch(batch)).toMatchObject({ recordCount: written.length, lastOffsetDelta: written.length - 1 });
        expect(decodeRecords(batch)).toEqual(written.map((one, i) => ({ ...one, offset: baseOffset + i })));
      }),
      { numRuns: cases(60) },
    );
  });

  it('keeps producer, flags and times in the header', () => {
    const two = [plainRecord('a', 500), plainRecord('b', 400)];
    const options = { producer: { id: 2 ** 40, epoch: 7, sequence: 99 }, transactional: true };
    expect(checkBatch(encodeBatch(two, options))).toMatchObject({
      attributes: 0x10,
      baseTimestamp: 500,
      maxTimestamp: 500,
      producerId: 2 ** 40,
      producerEpoch: 7,
      baseSequence: 99,
    });
    expect(checkBatch(encodeBatch(two))).toMatchObject({ producerId: -1, producerEpoch: -1, baseSequence: -1 });
  });

  it('a batch with LogAppendTime gives every record that timestamp', () => {
    const batch = encodeBatch([plainRecord('a', 500), plainRecord('b', 400)], { logAppendTime: 9000 });
    expect(decodeRecords(batch).map((one) => one.timestamp)).toEqual([9000, 9000]);
  });

  it('reads a batch at a position in a chunk, with the offsets assigned at admission', () => {
    const one = encodeBatch([plainRecord('a', 1)]);
    const two = encodeBatch([plainRecord('b', 2), plainRecord('c', 3)]);
    patchOffsetAndEpoch(two, 2 ** 33 + 5, 3);
    const chunk = Buffer.concat([one, two, one]);
    expect(decodeRecords(chunk, {}, one.length).map((r) => r.offset)).toEqual([2 ** 33 + 5, 2 ** 33 + 6]);
  });

  it('rejects an empty batch and a fractional timestamp', () => {
    expect(() => encodeBatch([])).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
    expect(() => encodeBatch([plainRecord('a', 0.5)])).toThrow(expect.objectContaining({ code: 'INVALID_ARGUMENT' }));
  });
});

describe('against another implementation of the format', () => {
  it.each(CODECS)('%s: reads what @platformatic/kafka writes', async (codec) => {
    await fc.assert(
      fc.property(fc.array(foreignRecord, { minLength: 1, maxLength: 20 }), (written) => {
        const messages = written.map((one) => ({
          topic: 't',
          partition: 0,
          timestamp: BigInt(one.timestamp),
          ...(one.key === null ? {} : { key: one.key }),
          value: one.value,
          headers: new Map(one.headers.map((header) => [Buffer.from(header.key), header.value])),
        }));
        const compression: CompressionAlgorithmValue = codec;
        const batch = createRecordsBatch(messages, { compression }).buffer;
        checkBatch(batch);
        expect(decodeRecords(batch)).toEqual(written.map((one, i) => ({ ...one, offset: i })));
      }),
      { numRuns: cases(30) },
    );
  });

  it.each(CODECS)('%s: @platformatic/kafka reads what we write', async (codec) => {
    await fc.assert(
      fc.property(fc.array(foreignRecord, { minLength: 1, maxLength: 20 }), (written) => {
        const [batch] = readRecordsBatches(Reader.from(Buffer.from(encodeBatch(written, { codec, baseOffset: 77 }))));
        const read = batch?.records.map((one) => ({
          timestamp: Number((batch?.firstTimestamp ?? 0n) + one.timestampDelta),
          key: one.key,
          value: one.value,
          headers: one.headers.map(([key, value]) => ({ key: key?.toString(), value })),
        }));
        expect(batch?.firstOffset).toBe(77n);
        expect(read).toEqual(written);
      }),
      { numRuns: cases(30) },
    );
  });
});

describe('against batches of real clients', () => {
  it.each(Object.entries(CLIENT_BATCHES))('%s', (client, base64) => {
    const batch = Buffer.from(base64, 'base64');
    expect(checkBatch(batch)).toMatchObject({ recordCount: 60, lastOffsetDelta: 59, baseOffset: 0 });
    const headers = client.startsWith('kcat') ? [{ key: 'a', value: Buffer.from('b') }] : [];
    const read = decodeRecords(batch).map(({ offset, key, value, headers }) => ({
      offset,
      key: key?.toString(),
      value: value?.toString(),
      headers,
    }));
    const written = Array.from({ length: 60 }, (_, i) => ({
      offset: i,
      key: `k${i % 7}`,
      value: `${i} of a few lines that compress well`,
      headers,
    }));
    expect(read).toEqual(written);
  });
});

/**
 * Limited to what @platformatic/kafka can write: non-empty values, because it does not distinguish empty from null, and
 * small timestamp deltas.
 */
const nonEmptyBytes = fc.uint8Array({ minLength: 1, maxLength: 60 }).map((array) => Buffer.from(array));
const foreignRecord = fc.record({
  timestamp: fc.integer({ min: 1_700_000_000_000, max: 1_700_000_100_000 }),
  key: fc.option(nonEmptyBytes),
  value: nonEmptyBytes,
  headers: fc.uniqueArray(fc.record({ key: fc.stringMatching(/^[a-z]{1,8}$/), value: nonEmptyBytes }), {
    maxLength: 3,
    selector: (header) => header.key,
  }),
});

describe('firstRecordAtOrAfter', () => {
  it('returns the first match in offset order, even if timestamps are out of order', () => {
    const batch = encodeBatch(
      [plainRecord('a', 100), plainRecord('b', 300), plainRecord('c', 200), plainRecord('d', 300)],
      { baseOffset: 10 },
    );
    expect(firstRecordAtOrAfter(batch, 0)).toEqual({ offset: 10, timestamp: 100 });
    expect(firstRecordAtOrAfter(batch, 150)).toEqual({ offset: 11, timestamp: 300 });
    expect(firstRecordAtOrAfter(batch, 300)).toEqual({ offset: 11, timestamp: 300 });
    expect(firstRecordAtOrAfter(batch, 301)).toBeUndefined();
  });
});

describe('a sparse batch', () => {
  it('keeps its offsets, and is valid with no records under any codec', () => {
    const { bytes: plainRecords, header } = new RecordCursor(
      encodeBatch([plainRecord('a', 1), plainRecord('b', 2), plainRecord('c', 3)]),
    );
    const cursor = new RecordCursor(packBatch(plainRecords, header));
    cursor.next();
    const afterFirst = cursor.end;
    for (const codec of CODECS) {
      const fields = { ...header, baseOffset: 50, attributes: CODECS.indexOf(codec), recordCount: 2 };
      const sparse = packBatch(plainRecords.subarray(afterFirst), fields);
      expect(decodeRecords(sparse).map((one) => one.offset)).toEqual([51, 52]);
      const empty = packBatch(new Uint8Array(0), { ...fields, recordCount: 0 });
      expect(checkBatch(empty).bytes).toBe(61);
      expect(decodeRecords(empty)).toEqual([]);
    }
  });
});

describe('malformed batches', () => {
  const good = encodeBatch([plainRecord('key', 1), plainRecord('another', 2)]);
  const { bytes: body, header } = new RecordCursor(good);

  it.each([
    ['a record count that is too high', { recordCount: 3, lastOffsetDelta: 2 }],
    ['a record count that is too low', { recordCount: 1 }],
    ['a record count of zero with record bytes', { recordCount: 0 }],
    ['a last offset below that of the last record', { recordCount: 2, lastOffsetDelta: 0 }],
  ])('%s', (_name, fields) => {
    expectInvalid(packBatch(body, { ...header, ...fields }));
  });

  it.each([
    ['a record that reaches past the end', [0x7e, 0, 0, 0, 1, 1, 0]],
    ['a record with bytes left over', [0x10, 0, 0, 0, 1, 1, 0, 0, 0]],
    ['a key longer than its record', [0x0c, 0, 0, 0, 0x7e, 1, 0]],
    ['a key of length -2', [0x0c, 0, 0, 0, 3, 1, 0]],
    ['a header count of a million', [0x10, 0, 0, 0, 1, 1, 0x80, 0x89, 0x7a]],
    ['a negative header count', [0x0c, 0, 0, 0, 1, 1, 1]],
    ['a header without a key', [0x10, 0, 0, 0, 1, 1, 2, 1, 1]],
    ['a header value longer than its record', [0x10, 0, 0, 0, 1, 1, 2, 0, 0x20]],
    ['an offset delta below the one before', [0x0c, 0, 0, 1, 1, 1, 0]],
    ['a varint of eleven bytes', [0x20, 0, ...Array(10).fill(0xff), 1, 0, 1, 1]],
    ['a length of 36 bits', [0xff, 0xff, 0xff, 0xff, 0x7f, 0, 0, 0]],
    ['nothing at all', []],
  ])('%s', (_name, record) => {
    expectInvalid(packBatch(Uint8Array.from(record), { ...header, recordCount: 1, lastOffsetDelta: 0 }));
  });

  it('two records with the same offset', () => {
    const twice = Uint8Array.from([0x0c, 0, 0, 0, 1, 1, 0, 0x0c, 0, 0, 0, 1, 1, 0]);
    expectInvalid(packBatch(twice, header));
  });

  it('records that decompress to more than the limit', () => {
    const large = { timestamp: 1, key: null, value: Buffer.alloc(100_000) };
    for (const codec of CODECS.filter((one) => one !== 'none')) {
      const batch = encodeBatch([large], { codec });
      expect(() => decodeRecords(batch, { maxDecompressedBytes: 50_000 })).toThrow(
        expect.objectContaining({ code: 'BATCH_INVALID' }),
      );
    }
  });

  it.each(CODECS)('%s: a corrupted batch either decodes or throws BATCH_INVALID', async (codec: Codec) => {
    const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 5 });
    await fc.assert(
      fc.property(records, changes, fc.nat(200), (written, edits, cut) => {
        const whole = encodeBatch(written, { codec });
        const damaged = Buffer.from(whole.subarray(0, Math.max(0, whole.length - Math.max(0, cut - 180))));
        for (const [at, byte] of edits) if (damaged.length > 0) damaged[at % damaged.length] = byte;
        try {
          for (const one of decodeRecords(damaged)) expect(one.headers.length).toBeLessThan(whole.length);
        } catch (error) {
          if (!isStorageError(error, 'BATCH_INVALID')) throw error;
        }
      }),
      { numRuns: cases(300) },
    );
  });
});

function plainRecord(key: string, timestamp: number): RecordToWrite {
  return { timestamp, key: Buffer.from(key), value: Buffer.from(`value of ${key}`), headers: [] };
}

function expectInvalid(batch: Uint8Array): void {
  expect(() => decodeRecords(batch)).toThrow(expect.objectContaining({ code: 'BATCH_INVALID' }));
}

it('decodes header keys that resemble those of the previous record', () => {
  // the characters of the fifth key are the bytes of the sixth
  const keys = ['ab', 'ab', 'ac', 'a', '\u00c3\u00a9', '\u00e9', ''];
  const batch = encodeBatch(
    keys.map((key) => ({ timestamp: 0, key: null, value: null, headers: [{ key, value: null }] })),
  );
  expect(decodeRecords(batch).map(({ headers }) => headers[0]?.key)).toEqual(keys);
});
