import { MAX_STATE_BYTES } from '@robustmq/core';
import { describe, expect, it } from 'vitest';
import { MAX_OFFSET } from '../../src/batch/check.ts';
import { int32At, int64At, uint32At } from '../../src/batch/fields.ts';
import {
  checkAppendedBatch,
  checkCount,
  checkEpoch,
  checkOffset,
  checkPrefix,
  checkSegmentId,
  checkState,
  MAX_LIST,
} from '../../src/guard/arguments.ts';
import { batch } from './scripted-engine.ts';

const MIB = 1024 * 1024;
const invalid = expect.objectContaining({ code: 'INVALID_ARGUMENT', outcome: 'none' });
const code = (run: () => unknown): unknown => {
  try {
    return run();
  } catch (error) {
    return (error as { code?: unknown }).code;
  }
};

describe('validation of engine arguments', () => {
  it.each(['a', '0', 'a.b_c-9', '...', '-', '_', 'z'.repeat(128)])('accepts the id %s', (id) => {
    expect(() => checkSegmentId(id)).not.toThrow();
  });

  it.each(['', 'A', 'a/b', '.', '..', 'a b', 'a\n', '\na', 'ä', 'z'.repeat(129), 7, undefined, null, ['a']])(
    'rejects the id %j',
    (id) => {
      expect(() => checkSegmentId(id)).toThrow(invalid);
    },
  );

  it('accepts only prefixes that an id can start with', () => {
    for (const prefix of ['', 'a', '.', '..', 'z'.repeat(128)]) expect(() => checkPrefix(prefix)).not.toThrow();
    for (const prefix of ['A', 'a/', 'z'.repeat(129), 7, undefined, ['']])
      expect(() => checkPrefix(prefix)).toThrow(invalid);
  });

  it('accepts offsets from 0 to MAX_OFFSET', () => {
    for (const offset of [0, 1, MAX_OFFSET]) expect(() => checkOffset(offset, 'base')).not.toThrow();
    for (const offset of [-1, 0.5, MAX_OFFSET + 1, Number.NaN, Number.POSITIVE_INFINITY, '0', undefined, null, [0]])
      expect(() => checkOffset(offset, 'base')).toThrow(invalid);
  });

  it('accepts 31-bit epochs', () => {
    for (const epoch of [0, 1, 2 ** 31 - 1]) expect(() => checkEpoch(epoch)).not.toThrow();
    for (const epoch of [-1, 0.5, 2 ** 31, Number.NaN, '0', undefined, [0]])
      expect(() => checkEpoch(epoch)).toThrow(invalid);
  });

  it('accepts states of at most 1 MiB', () => {
    for (const length of [0, 1, MAX_STATE_BYTES]) expect(() => checkState(new Uint8Array(length))).not.toThrow();
    expect(() => checkState(Buffer.from('x'))).not.toThrow();
    for (const state of [new Uint8Array(MAX_STATE_BYTES + 1), 'x', undefined, [1], new ArrayBuffer(1)])
      expect(() => checkState(state)).toThrow(invalid);
  });

  it('accepts counts from 1 to the maximum', () => {
    for (const count of [1, MAX_LIST]) expect(() => checkCount(count, 'limit', MAX_LIST)).not.toThrow();
    for (const count of [0, -1, 1.5, MAX_LIST + 1, Number.NaN, '1', undefined])
      expect(() => checkCount(count, 'limit', MAX_LIST)).toThrow(invalid);
  });
});

describe('an appended batch', () => {
  it('yields the next offset', () => {
    expect(checkAppendedBatch(batch(0), 0, MIB)).toBe(1);
    expect(checkAppendedBatch(batch(7, 5), 7, MIB)).toBe(12);
    expect(checkAppendedBatch(batch(2 ** 40 + 1, 2), 2 ** 40 + 1, MIB)).toBe(2 ** 40 + 3);
    expect(checkAppendedBatch(batch(0, 1, 61), 0, MIB)).toBe(1);
  });

  it("must not exceed the engine's size limit", () => {
    expect(checkAppendedBatch(batch(0, 1, 500), 0, 500)).toBe(1);
    expect(code(() => checkAppendedBatch(batch(0, 1, 501), 0, 500))).toBe('BATCH_TOO_LARGE');
  });

  const batchWithField = (at: number, value: number, bits: 8 | 32 = 32) => {
    const bytes = batch(0);
    const view = new DataView(bytes.buffer);
    if (bits === 8) view.setUint8(at, value);
    else view.setInt32(at, value);
    return bytes;
  };
  it.each([
    ['shorter than a header', new Uint8Array(60)],
    ['cut', batch(0).subarray(0, 99)],
    ['longer than its length field', Buffer.concat([batch(0), new Uint8Array(1)])],
    ['of format 1', batchWithField(16, 1, 8)],
    ['of format 3', batchWithField(16, 3, 8)],
    ['of codec 5', batchWithField(22, 5, 8)],
    ['of codec 7', batchWithField(22, 0x17, 8)],
    ['with a negative delta', batchWithField(23, -1)],
    [
      'with a negative delta and a matching record count',
      (() => {
        const bytes = batchWithField(23, -2);
        new DataView(bytes.buffer).setInt32(57, -1);
        return bytes;
      })(),
    ],
    ['with more records than offsets', batchWithField(57, 2)],
    ['with fewer records than offsets', batchWithField(23, 1)],
    ['at another offset', batch(1)],
    ['at an offset that matches only in the low 32 bits', batch(2 ** 32)],
    // a batch that a read would report as CORRUPT must not be stored
    ['dated with a base timestamp that is not a safe integer', batchWithField(27, 2 ** 21)],
    ['dated with a max timestamp that is not a safe integer', batchWithField(35, -(2 ** 21) - 1)],
    ['from a producer id that is not a safe integer', batchWithField(43, 2 ** 21)],
  ])('must not be %s', (_what, bytes) => {
    expect(code(() => checkAppendedBatch(bytes, 0, MIB))).toBe('BATCH_INVALID');
  });

  it('may use codec 4 and carry flags', () => {
    expect(checkAppendedBatch(batchWithField(22, 0x34, 8), 0, MIB)).toBe(1);
  });

  it('must be a Uint8Array', () => {
    for (const bytes of ['a batch', undefined, Array.from(batch(0))])
      expect(code(() => checkAppendedBatch(bytes as never, 0, MIB))).toBe('INVALID_ARGUMENT');
  });
});

describe('big-endian fields', () => {
  it('are read as signed or unsigned', () => {
    const bytes = new Uint8Array([9, 0xff, 0xfe, 0xfd, 0xfc, 0x01, 0x02, 0x03, 0x04]);
    expect(int32At(bytes, 1)).toBe(-66052);
    expect(uint32At(bytes, 1)).toBe(0xfffefdfc);
    expect(int32At(bytes, 5)).toBe(0x01020304);
    expect(int64At(bytes, 1)).toBe(Number(new DataView(bytes.buffer).getBigInt64(1)));
    expect(int64At(new Uint8Array([0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff]), 0)).toBe(2 ** 33 - 1);
  });

  it('are 0 past the end', () => {
    expect(int32At(new Uint8Array(2), 0)).toBe(0);
  });
});
