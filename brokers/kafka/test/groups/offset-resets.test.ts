import { expect, test } from 'vitest';
import { OffsetResets } from '../../src/groups/offset-resets.ts';

test("a consumer's steady progress is not a reset, but any other commit without a member is", () => {
  const resets = new OffsetResets();
  const isReset = (now, offset, { group = 'g', partition = 0 } = {}) =>
    resets.among(group, [{ topicId: 't', partition, offset }], now).length === 1;
  expect(isReset(0, 10)).toBe(true);
  for (let step = 1; step <= 100; step++) expect(isReset(step * 5000, 10 + (step >> 1))).toBe(false);
  expect(isReset(500_000, 5), 'backward').toBe(true);
  expect(isReset(500_000, 6, { partition: 1 }), 'another partition').toBe(true);
  expect(isReset(561_000, 900), 'after a pause').toBe(true);
  expect(isReset(561_000, 901, { group: 'h' }), 'another group').toBe(true);
});
