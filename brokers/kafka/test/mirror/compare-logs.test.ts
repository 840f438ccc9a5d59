import { encodeBatch, nextOffset, patchOffsetAndEpoch, readHeader } from '@robustmq/core';
import { filterRecords, RecordCursor } from '@robustmq/core/internal/batch';
import { Pace } from '@robustmq/core/internal/runtime';
import { VirtualClock } from '@robustmq/core/internal/testing';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { compareLogs } from '../../src/mirror/compare/compare-logs.ts';

const pace = new Pace(new VirtualClock());

/**
 * Spaces separate batches, and commas records. `a1` has the key a and the value 1, `a` is a tombstone, and `_` was
 * removed. Upper-case keys are in a transaction, which `+` commits and `-` aborts.
 */
async function logOf(text, isCompacted, epoch) {
  const batches = [];
  const [hidden, open] = [new Set(), []];
  let base = 0;
  for (const word of text.split(' ')) {
    const parts = word.split(',');
    const control = /[+-]/.test(word);
    const records = parts.map(([key, value]) => ({
      timestamp: 1,
      key: control ? Uint8Array.of(0, 0, 0, key === '+' ? 1 : 0) : Buffer.from(key.toLowerCase()),
      value: value === undefined ? null : Buffer.from(value),
    }));
    const transaction = { producer: { id: 7, epoch: 0, sequence: 0 }, transactional: true, control };
    const whole = encodeBatch(records, /[A-Z+-]/.test(word) ? transaction : {});
    patchOffsetAndEpoch(whole, base, epoch);
    const kept = await filterRecords(
      whole,
      new RecordCursor(whole, 0),
      ({ offset }) => parts[offset - base] !== '_',
      pace,
    );
    if (kept !== undefined) batches.push(kept);
    if (/[A-Z]/.test(word)) open.push(kept);
    if (control) for (const one of open.splice(0)) if (word === '-') hidden.add(one);
    base += parts.length;
  }
  const read = async (from) => {
    const some = batches.filter((one) => nextOffset(readHeader(one)) > from).slice(0, 1 + epoch);
    return { batches: some, hidden, next: some.length === 0 ? from : nextOffset(readHeader(some.at(-1))) };
  };
  return { isCompacted, read, end: base, lastStable: async () => base };
}

async function compare(theirs, ours, isCompacted, from = 0, maxKeys = undefined) {
  const [source, copy] = [await logOf(theirs, isCompacted, 0), await logOf(ours, isCompacted, 1)];
  const to = Math.min(source.end, copy.end);
  return compareLogs({ source, copy }, { from, stable: to, to }, pace, maxKeys);
}

test.each([
  ['a1,b1 C1 +', 'a1,b1 C1 +', 3, 0],
  ['_,b1 _ _ a2', 'a1,b1 c1 c a2', 2, 3],
  ['_ b1 a', 'a1 b1', 1, 1],
  ['a1,b1 c1 a2', '_,b1 c1 a2', 3, 1],
  ['a1 a b1', '_ _ b1', 1, 2],
  ['A1 - b1', '_ _ b1', 1, 1],
  ['A1 + A2 +', '_ _ A2 +', 1, 1],
  ['A1 a2 +', '_ a2 +', 1, 1],
  ['a1 b1', '_ b1 a2', 1, 1],
])('compacted: %s equals %s', async (source, copy, records, compacted) => {
  expect(await compare(source, copy, true)).toEqual({ records, compacted });
});

test.each([
  ['a1,b1', 'a1,b2', true, 1, 'different records'],
  ['A1 +', 'A1 -', true, 0, 'only the copy has aborted'],
  ['_,b1 _ a2', 'a1,b1 c1 a2', true, 2, "the source has deleted this record's key"],
  ['a1 a b1', 'a1 _ b1', true, 1, "the source has deleted this record's key"],
  ['_ A2 -', 'a1 A2 -', true, 0, "the source has deleted this record's key"],
  ['a1 _ b1', 'a1 a b1', true, 1, 'another latest value'],
  ['A1', 'a1', true, 0, 'different records'],
  ['a1 a2 a3', 'a1 _ a3', false, 1, 'only the source'],
  ['a1 a2', 'a1 _', false, 1, 'only the source'],
  ['a1 _ a3', 'a1 a2 a3', false, 1, 'only the copy'],
  ['a1 a2 b1', '_ _ b1', true, 1, 'another latest value'],
  ['A1 + B1 -', '_ + B1 -', true, 0, 'another latest value'],
  ['a1 A2 -', '_ A2 -', true, 0, 'another latest value'],
])('%s differs from %s (compacted: %s) at %i', async (source, copy, isCompacted, offset, message) => {
  expect((await compare(source, copy, isCompacted)).difference).toEqual({
    offset,
    message: expect.stringContaining(message),
  });
});

test('starts inside a batch', async () => {
  expect(await compare('a1,b1,c1 d1', 'a1,b1,c1 d1', false, 2)).toEqual({ records: 2, compacted: 0 });
});

test.each(['source', 'copy'])('skips what the %s deletes during the comparison', async (side) => {
  const logs = { source: await logOf('a1 b1 c1 d1,e1', false, 0), copy: await logOf('a1 b1 c1 d1,e1', false, 0) };
  const { read } = logs[side];
  logs[side].read = async (from) =>
    from === 1 ? { batches: [], hidden: new Set(), next: 4, logStart: 4 } : read(from);
  expect(await compareLogs(logs, { from: 0, stable: 5, to: 5 }, pace)).toEqual({ records: 2, compacted: 0 });
});

test('any two compactions of a log are equal, until one loses the last record of a key, however few keys fit in memory', async () => {
  const records = fc.array(fc.tuple(fc.constantFrom(...'abcd'), fc.constantFrom(' ', ',')), { minLength: 1 });
  await fc.assert(
    fc.property(records, fc.nat(10), fc.nat(10), fc.integer({ min: 1, max: 4 }), async (log, theirs, ours, maxKeys) => {
      const lastOf = (key) => log.findLastIndex(([other]) => other === key);
      const compacted = (to, lost) =>
        log
          .map(([key, gap], at) => gap + (at === lost || (at < to && at < lastOf(key)) ? '_' : `${key}1`))
          .join('')
          .slice(1);
      const lost = lastOf(log[0][0]);
      expect((await compare(compacted(theirs), compacted(ours), true, 0, maxKeys)).difference).toBeUndefined();
      expect((await compare(compacted(theirs), compacted(ours, lost), true, 0, maxKeys)).difference.offset).toBe(lost);
      expect((await compare(compacted(theirs, lost), compacted(ours), true, 0, maxKeys)).difference.offset).toBe(lost);
    }),
  );
});
