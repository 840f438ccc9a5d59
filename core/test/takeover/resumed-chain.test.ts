import { expect, test } from 'vitest';
import { resumedChain } from '../../src/archive/resumed-chain.ts';
import { liveSegments, NEW_HEAD } from '../../src/chain/chain.ts';
import { findFork } from '../../src/snapshot/takeover/fork.ts';

/** `1:lake:0-5` is segment 1 with five records. An open segment has no end. */
function parse(text) {
  return text.split(' ').map((word) => {
    const [id, instance, base, end] = word.split(/[:-]/);
    return {
      id,
      seq: Number(id),
      instance,
      base: Number(base),
      end: Number(end || -1),
      state: end ? 'SEALED' : 'OPEN',
    };
  });
}

const format = ({ id, instance, base, end, state }) =>
  `${state === 'LOST' ? 'lost' : `${id}:${instance}`}:${base}-${end < 0 ? '' : end}`;

test.each([
  ['nothing new', '1:lake:0-5 2:disk:5-', '1:lake:0-5', '1:lake:0-5 2:disk:5-'],
  ['a merge', '1:lake:0-5 2:lake:5-7 3:disk:7-', '9:lake:0-7', '9:lake:0-7 3:disk:7-'],
  ['a merge with newer records', '1:lake:0-5 2:disk:5-', '9:lake:0-20', '9:lake:0-20'],
  ['an open segment that was sealed', '1:lake:0-', '1:lake:0-5 2:lake:5-9', '1:lake:0-5 2:lake:5-9'],
  ['a segment that is not listed yet', '1:lake:0-5 2:lake:5-7', '1:lake:0-5', '1:lake:0-5 2:lake:5-7'],
  ['retention', '1:lake:0-5 2:disk:5-7', '9:lake:10-20', '2:disk:5-7 lost:7-10 9:lake:10-20'],
  ['retention past an open segment in the store', '1:lake:0-', '9:lake:10-20', '9:lake:10-20'],
  ['retention past an open segment on the disk', '1:disk:0-', '9:lake:10-20', '1:disk:0-'],
])('a backup keeps its records after %s, also if it is interrupted after any row', (_, backup, manifest, expected) => {
  const listed = parse(manifest);
  const archived = { ...NEW_HEAD, shard: 0, nextSeq: 10, logStart: listed[0].base, segments: listed };
  const options = { topicId: 't', archived, listed };
  const resume = (before, written) => {
    const gone = new Set(
      before.rows.filter(({ instance, base }) => instance === 'lake' && base >= 0 && base < archived.logStart),
    );
    const { head, rows: changed } = resumedChain(before.head, before.rows, { ...options, gone });
    const bySeq = new Map([...before.rows, ...changed.slice(0, written)].map((row) => [row.seq, row]));
    return { head, rows: [...bySeq.values()] };
  };
  for (let written = 0; written < 5; written++) {
    const { rows } = resume(resume({ head: NEW_HEAD, rows: parse(backup) }, written));
    expect(liveSegments(rows).map(format).join(' ')).toBe(expected);
  }
});

test.each([
  ['a longer segment', '1:disk:0-5', '9:lake:0-7', undefined],
  ['the source of a merge in the chain', '1:lake:0-5 3:lake:0-9', '1:lake:0-5', undefined],
  ['a shorter segment', '1:disk:0-9', '9:lake:0-5', 0],
  ['a shorter segment than one in the store', '1:lake:0-9', '1:lake:0-5', 5],
  ["a merge with an open segment on another node's disk", '1:lake:0-5 2:disk:5-', '9:lake:0-20', 5],
])('a manifest with %s is used as far as it loses nothing', (_, backup, manifest, end) => {
  expect(findFork(parse(backup), parse(manifest), (name) => name === 'lake')?.end).toBe(end);
});

test.each([
  ['newer records stay deleted', [], 3],
  ["the backup's own records return", parse('1:disk:0-2'), 0],
])('after a deletion by the original, %s', (_, rows, logStart) => {
  const archived = { ...NEW_HEAD, shard: 0, logStart: 3, segments: [] };
  const options = { topicId: 't', archived, listed: parse('9:lake:0-5'), gone: new Set() };
  expect(resumedChain(NEW_HEAD, rows, options).head.logStart).toBe(logStart);
});
