import { describe, expect, it } from 'vitest';
import type { SegmentRow } from '../../../core/src/chain/chain.ts';
import { lostRanges } from './state-after-kill.ts';

let seq = 0;

function row(instance: string, state: SegmentRow['state'], base: number, end: number): SegmentRow {
  seq++;
  return {
    seq,
    id: `s${seq}`,
    instance,
    incarnation: 'i',
    state,
    base,
    end,
    epoch: 1,
    bytes: 1,
    minTs: 0,
    maxTs: 0,
    appendMaxTs: 0,
    crc: 0,
  };
}

const gone = (rows: readonly SegmentRow[]) =>
  lostRanges({ rows, reserved: 1000, copies: 0 }, (instance) => instance === 'memory').map(({ base, end }) => [
    base,
    end,
  ]);

describe('the offset range lost when a node is killed', () => {
  it('covers sealed segments in memory, and an open one up to the reserved offset', () => {
    expect(
      gone([
        row('disk', 'SEALED', 0, 10),
        row('memory', 'SEALED', 10, 20),
        row('disk', 'SEALED', 20, 30),
        row('memory', 'OPEN', 30, -1),
      ]),
    ).toEqual([
      [10, 20],
      [30, 1000],
    ]);
  });

  it('extends to the start of the next segment', () => {
    expect(gone([row('memory', 'OPEN', 0, -1), row('disk', 'OPEN', 7, -1)])).toEqual([[0, 7]]);
  });

  it('includes what a prepared segment may have accepted after an open one', () => {
    expect(gone([row('memory', 'OPEN', 5, -1), row('memory', 'PREPARED', -1, -1)])).toEqual([
      [5, 1000],
      [5, 1000],
    ]);
    expect(gone([row('memory', 'SEALED', 0, 5), row('memory', 'PREPARED', -1, -1)])).toEqual([
      [0, 5],
      [5, 1000],
    ]);
  });

  it('never includes what a durable engine may have accepted', () => {
    expect(gone([row('disk', 'OPEN', 5, -1), row('memory', 'PREPARED', -1, -1)])).toEqual([]);
    expect(gone([row('disk', 'SEALED', 0, 5), row('disk', 'OPEN', 5, -1)])).toEqual([]);
  });

  it('excludes segments already marked as lost', () => {
    expect(gone([row('memory', 'LOST', 0, 5), row('disk', 'OPEN', 5, -1)])).toEqual([]);
  });
});
