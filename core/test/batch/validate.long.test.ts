import { encodeBatch } from '@robustmq/core';
import { validateRecords } from '@robustmq/core/internal/batch';
import { expect, it } from 'vitest';

const HEADER = { key: '', value: null };
const record = (headers) => ({ timestamp: 1, key: null, value: null, headers: Array(headers).fill(HEADER) });
const validate = (records) => () => validateRecords(encodeBatch(records), 2 ** 26);

it('a record may have 10,000 headers, and no more', () => {
  expect(validate([record(10_000)])).not.toThrow();
  expect(validate([record(10_001)])).toThrow('more than 10000 headers in a record');
});

it('a batch may have a million headers, and no more', () => {
  const full = Array(100).fill(record(10_000));
  expect(validate(full)).not.toThrow();
  expect(validate([...full, record(1)])).toThrow('more than 1000000 headers in a batch');
});

it('a batch may have a million records, and no more', () => {
  expect(validate(Array(1_000_000).fill(record(0)))).not.toThrow();
  expect(validate(Array(1_000_001).fill(record(0)))).toThrow('more than 1000000 records in a batch');
});
