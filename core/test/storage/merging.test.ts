import { expect, test } from 'vitest';
import { mergeGroup } from '../../src/shard/upkeep/grouping.ts';

const MINUTE = 60_000;
const LIMITS = {
  segment: { bytes: 100_000, ms: MINUTE },
  retention: { ms: 160 * MINUTE, bytes: -1 },
  cleanup: 'delete',
};

/** Adds one segment per minute, and after each one merges until nothing is worth merging. */
function simulateMerges({ minutes, limits = LIMITS }) {
  let rows = [];
  let written = 0;
  for (let at = 0; at < minutes; at++) {
    rows.push({ state: 'SEALED', instance: 'local', bytes: 100, appendMaxTs: at * MINUTE });
    for (;;) {
      const group = mergeGroup(rows, 'local', limits, () => true);
      if (group.length === 0) break;
      const bytes = group.reduce((sum, row) => sum + row.bytes, 0);
      const appendMinTs = group[0].appendMinTs ?? group[0].appendMaxTs;
      const row = { ...group[0], bytes, appendMinTs, appendMaxTs: group.at(-1).appendMaxTs };
      rows = rows.flatMap((each) => (each === group[0] ? [row] : group.includes(each) ? [] : [each]));
      written += bytes;
    }
  }
  return { rows, written };
}

test('a merged segment spans at most an eighth of the retention, so that it can be deleted on time', () => {
  const { rows } = simulateMerges({ minutes: 200 });
  expect(rows.length).toBeLessThan(60);
  for (const { appendMinTs, appendMaxTs } of rows)
    expect(appendMaxTs - (appendMinTs ?? appendMaxTs)).toBeLessThanOrEqual(20 * MINUTE);
});

test('data with unlimited retention is merged with bounded write amplification', () => {
  const { rows, written } = simulateMerges({ minutes: 200, limits: { ...LIMITS, retention: { ms: -1, bytes: -1 } } });
  expect(rows.length).toBeLessThan(15);
  expect(written).toBeLessThan(200 * 100 * 5);
});
