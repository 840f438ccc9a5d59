import { encodeBatch } from '@robustmq/core';
import { expect, test } from 'vitest';
import { RecordCursor } from '../../src/batch/records.ts';
import { filterRecords } from '../../src/batch/some-records.ts';
import { recordsDiffer } from '../../src/snapshot/takeover/record-comparison.ts';

/** One batch with a record for each character: `-` was removed, and `x` is a tombstone. */
async function segmentOf(values: string) {
  const key = Buffer.from('k');
  const whole = encodeBatch(
    [...values].map((one) => ({ timestamp: 1, key, value: one === 'x' ? null : Buffer.from(one) })),
  );
  const bytes = await filterRecords(whole, new RecordCursor(whole), ({ offset }) => values[offset] !== '-', {
    step: () => {},
  });
  return { read: async () => ({ bytes, next: values.length }) };
}

test.each([
  ['-b-', false],
  ['axc', false],
  ['-d-', true],
  ['abd', true],
  ['ab', true],
])('the records abc differ from %s: %s', async (values, differs) => {
  expect(await recordsDiffer(await segmentOf('abc'), await segmentOf(values), { base: 0, end: 3 })).toBe(differs);
});
