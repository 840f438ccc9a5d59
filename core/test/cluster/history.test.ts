import { SeededRandom } from '@robustmq/core/internal/testing';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { HISTORY_KEY, haveForked, markHistory, marksIn } from '../../src/cluster/history.ts';

test('a member is never taken for a fork of itself, however far it lags, and the row stays small', async () => {
  const [meta, random] = [new MemoryMeta(), new SeededRandom(1)];
  const states = [{ revision: 0, marks: '' }];
  for (let count = 0; count < 70; count++) {
    await markHistory(meta, random);
    const row = await meta.get(HISTORY_KEY);
    states.push({ revision: row.revision, marks: marksIn(row) });
  }
  expect(states.filter((one) => states.some((other) => haveForked(one, other)))).toEqual([]);
  expect(states.at(-1).marks.length).toBeLessThan(400);
  expect(haveForked(states[40], { ...states[39], revision: 1000 })).toBe(true);
});
