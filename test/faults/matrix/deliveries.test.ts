import { describe, expect, it } from 'vitest';
import { checkDeliveries, type ReadLog } from './deliveries.ts';

const record = (sequence: number) => ({ writer: 'w', sequence });
const records = (...sequences: number[]) => sequences.map(record);

/**
 * Builds a log with these sequence numbers from offset 0. -1 means that nothing was ever read at that offset. `gone`
 * lists the offsets lost in a kill.
 */
function logOf(sequences: readonly number[], gone: readonly number[] = []): ReadLog {
  const entries = sequences.flatMap((sequence, offset) => (sequence < 0 ? [] : [[offset, record(sequence)] as const]));
  return { records: new Map(entries), isGone: (offset) => gone.includes(offset), hasLostRanges: gone.length > 0 };
}

describe("a subscriber's messages", () => {
  const log = logOf([0, 1, 2, 3, 4, 5]);

  it('match the log from its start, or from any offset on a later connection', () => {
    expect(checkDeliveries(log, [records(0, 1, 2), records(4, 5)])).toEqual([]);
  });

  it('may be empty', () => {
    expect(checkDeliveries(log, [[], []])).toEqual([]);
  });

  it('are wrong if one is missing, repeated, out of order, invented or damaged', () => {
    for (const got of [
      records(0, 1, 3),
      records(0, 1, 1, 2),
      records(0, 2, 1, 3),
      records(0, 1, 9),
      [record(0), undefined, record(2)],
      records(0, 1, 2, 3, 4, 5, 6),
    ])
      expect(checkDeliveries(log, [got])).toHaveLength(1);
  });

  it('are wrong if the first connection does not start at the beginning of the log', () => {
    expect(checkDeliveries(log, [records(1, 2)])).toHaveLength(1);
  });

  it('may start at either offset of a record that was stored twice, provided that the later messages match', () => {
    const repeated = logOf([0, 1, 2, 1, 2, 3]);
    expect(checkDeliveries(repeated, [[], records(1, 2, 3)])).toEqual([]);
    expect(checkDeliveries(repeated, [[], records(1, 3)])).toHaveLength(1);
  });

  it('may include records that nobody else read only in a range lost from memory', () => {
    expect(checkDeliveries(logOf([0, 1, -1, 3], [2, 3]), [records(0, 1, 2)])).toEqual([]);
    expect(checkDeliveries(logOf([0, 1, -1, 3]), [records(0, 1, 2)])).toHaveLength(1);
  });
});
