import { expect, test } from 'vitest';
import { halfRecord, readRecord } from '../../src/model/state/records.ts';

test('a half message pins no larger buffer', () => {
  const batch = Buffer.alloc(100, 1);
  const { half } = readRecord(halfRecord('id', { about: {}, storedAt: 0, checkAt: 0, batch }));
  expect(half.batch).toEqual(batch);
  expect(half.batch.buffer.byteLength).toBe(100);
});
