import { systemClock } from '@robustmq/core';
import { expect, test } from 'vitest';
import { recoverChain } from '../../src/shard/write/recovery.ts';

const RESERVED = 1 << 20;
const HEAD = { epoch: 1, owner: 1, logStart: 0, reserved: RESERVED, nextSeq: 9 };

/** Recovers a chain whose segments were on a memory instance that was lost with its process. */
async function recoverRows(rows) {
  const instance = { name: 'memory', capabilities: { durability: 'none' }, engine: { incarnation: 'new' } };
  const environment = { engines: new Map([['memory', instance]]), clock: systemClock };
  const all = rows.map((row) => ({ id: `s-${row.seq}`, instance: 'memory', incarnation: 'old', ...row }));
  const { rows: kept } = await recoverChain(environment, all, HEAD, { epoch: 2, acceptLoss: false });
  return kept.map(({ state, base, end }) => [state, base, end]);
}

test('the offsets of a lost open segment are not reused, even if earlier segments were merged', async () => {
  const open = { seq: 3, state: 'OPEN', base: 30, end: -1 };
  const merged = { seq: 4, state: 'SEALED', base: 0, end: 30 };
  expect(await recoverRows([open, merged])).toEqual([
    ['LOST', 0, 30],
    ['LOST', 30, RESERVED],
  ]);
});

test('a lost open segment and the prepared segments after it collapse into one LOST row', async () => {
  const open = { seq: 3, state: 'OPEN', base: 30, end: -1 };
  const prepared = [4, 5].map((seq) => ({ seq, state: 'PREPARED', base: -1, end: -1 }));
  expect(await recoverRows([open, ...prepared])).toEqual([['LOST', 30, RESERVED]]);
});
