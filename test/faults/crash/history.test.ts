import { describe, expect, it } from 'vitest';
import { type Anomaly, History } from './history.ts';
import { decodePayload, encodePayload } from './payload.ts';

const P0 = 'orders/0';

describe('a correct history', () => {
  it('has nothing to report', () => {
    const { history } = acknowledgedHistory();
    readAll(history, [0, 1, 2, 3, 4]);
    expect(anomalies(history)).toEqual([]);
  });

  it('may or may not contain unacknowledged records', () => {
    const { history } = acknowledgedHistory();
    history.sent('w', 5, P0);
    readAll(history, [0, 1, 2, 3, 4]);
    expect(anomalies(history)).toEqual([]);
    history.read(P0, 5, encodePayload('w', 5));
    expect(anomalies(history)).toEqual([]);
  });

  it('may have a read before the acknowledgement', () => {
    const history = new History();
    history.writer('w', 'once');
    history.sent('w', 0, P0);
    history.read(P0, 0, encodePayload('w', 0));
    history.acknowledged('w', 0, 0);
    expect(history.outstanding()).toEqual([]);
    expect(anomalies(history)).toEqual([]);
  });

  it('at least once: any number of duplicates is allowed', () => {
    const history = atLeastOnce(3);
    for (const [offset, sequence] of [0, 1, 0, 1, 2, 2].entries())
      history.read(P0, offset, encodePayload('m', sequence));
    expect(anomalies(history)).toEqual([]);
  });

  it('is the same when it is read twice', () => {
    const { history } = acknowledgedHistory();
    readAll(history, [0, 1, 2, 3, 4]);
    readAll(history, [0, 1, 2, 3, 4]);
    expect(anomalies(history)).toEqual([]);
  });
});

describe('an injected fault', () => {
  it('lost: an acknowledged record is not there', () => {
    const { history } = acknowledgedHistory();
    readAll(history, [0, 1, 2, 3]);
    expect(anomalies(history)).toEqual(['lost']);
  });

  it('lost: every record, if nothing was read', () => {
    expect(anomalies(acknowledgedHistory().history)).toEqual(Array(5).fill('lost'));
  });

  it('lost is reported once', () => {
    const { history } = acknowledgedHistory();
    readAll(history, [0, 1, 2, 3]);
    anomalies(history);
    expect(history.outstanding()).toEqual([]);
  });

  it('duplicated: an idempotent record is there twice', () => {
    const { history } = acknowledgedHistory();
    readAll(history, [0, 1, 2, 3, 4, 4]);
    expect(anomalies(history)).toEqual(['duplicated']);
  });

  it('duplicated: in another shard', () => {
    const history = new History();
    history.writer('w', 'once');
    history.sent('w', 0);
    history.read(P0, 0, encodePayload('w', 0));
    history.read('orders/1', 0, encodePayload('w', 0));
    expect(anomalies(history)).toEqual(['duplicated']);
  });

  it('duplicated: more often than it was sent', () => {
    const history = new History();
    history.writer('m', 'oncePerSend');
    history.sent('m', 0, P0);
    history.sentAgain('m', 0);
    for (const offset of [0, 1, 1]) history.read(P0, offset, encodePayload('m', 0));
    expect(anomalies(history)).toEqual([]);
    history.read(P0, 2, encodePayload('m', 0));
    expect(anomalies(history)).toEqual(['duplicated']);
  });

  it('renumbered: two acknowledged at the same offset', () => {
    const { history } = acknowledgedHistory();
    history.sent('w', 5, P0);
    history.acknowledged('w', 5, 4);
    readAll(history, [0, 1, 2, 3, 4]);
    history.read(P0, 5, encodePayload('w', 5));
    expect(anomalies(history)).toEqual(['renumbered', 'renumbered']);
  });

  it('reordered: two records of one writer are swapped', () => {
    const { history } = acknowledgedHistory({ offsets: false });
    readAll(history, [0, 2, 1, 3, 4]);
    expect(anomalies(history)).toEqual(['reordered']);
  });

  it('reordered: first occurrences, where repeats are allowed', () => {
    const history = atLeastOnce(3);
    for (const [offset, sequence] of [1, 0, 1, 2].entries()) history.read(P0, offset, encodePayload('m', sequence));
    expect(anomalies(history)).toEqual(['reordered']);
  });

  it('phantom: a record that was never sent, has an unknown writer, or was sent to another shard', () => {
    const { history } = acknowledgedHistory();
    readAll(history, [0, 1, 2, 3, 4, 5]);
    history.read(P0, 6, encodePayload('stranger', 0));
    history.read('orders/1', 0, encodePayload('w', 0));
    expect(anomalies(history).filter((one) => one !== 'gap')).toEqual(['phantom', 'phantom', 'phantom']);
  });

  it('changed: one bit of a value', () => {
    for (const at of [0, 6, 9, 20, 40]) {
      const { history } = acknowledgedHistory();
      readAll(history, [0, 1, 2, 3]);
      const value = encodePayload('w', 4);
      value[at] = (value[at] ?? 0) ^ 1;
      history.read(P0, 4, value);
      expect(anomalies(history)).toContain('changed');
    }
  });

  it('changed: a truncated or missing value', () => {
    for (const value of [encodePayload('w', 4).subarray(0, 30), Buffer.alloc(0), null]) {
      const { history } = acknowledgedHistory();
      readAll(history, [0, 1, 2, 3]);
      history.read(P0, 4, value);
      expect(anomalies(history)).toEqual(['changed', 'lost']);
    }
  });

  it('changed: another record at an offset that was read before', () => {
    const { history } = acknowledgedHistory();
    history.sent('w', 5, P0);
    readAll(history, [0, 1, 2, 3, 4]);
    history.read(P0, 4, encodePayload('w', 5));
    expect(anomalies(history)).toEqual(['changed']);
  });

  it('renumbered: not at the offset it was acknowledged at', () => {
    const { history } = acknowledgedHistory();
    history.sent('w', 5, P0);
    readAll(history, [0, 1, 2, 3]);
    history.read(P0, 5, encodePayload('w', 4));
    history.read(P0, 4, encodePayload('w', 5));
    expect(anomalies(history)).toEqual(['renumbered', 'reordered']);
  });

  it('gap: an offset without a record', () => {
    const { history } = acknowledgedHistory({ offsets: false });
    for (const [offset, sequence] of [0, 1, 2, 3].entries()) history.read(P0, offset, encodePayload('w', sequence));
    history.read(P0, 5, encodePayload('w', 4));
    expect(anomalies(history)).toEqual(['gap']);
  });
});

describe('records held only in memory', () => {
  it('are counted, not reported, when lost with their process; their offsets are not reused', () => {
    const { history } = acknowledgedHistory();
    history.markLostWithProcess(P0, { base: 2, end: 100 });
    readAll(history, [0, 1]);
    history.sent('w', 5, P0);
    history.acknowledged('w', 5, 100);
    history.read(P0, 100, encodePayload('w', 5));
    expect(anomalies(history)).toEqual([]);
    expect(history.counts.goneWithProcess).toBe(3);
  });

  it('lost: a record outside the lost range', () => {
    const { history } = acknowledgedHistory();
    history.markLostWithProcess(P0, { base: 2, end: 4 });
    readAll(history, [0, 1]);
    expect(anomalies(history)).toEqual(['lost']);
    expect(history.counts.goneWithProcess).toBe(2);
  });

  it('count as lost with the process, when their offsets are unknown, only if the neighbouring records put them in the lost range', () => {
    const { history } = acknowledgedHistory({ offsets: false });
    history.markLostWithProcess(P0, { base: 3, end: 50 });
    for (const [offset, sequence] of [
      [0, 0],
      [1, 2],
      [50, 4],
    ] as const)
      history.read(P0, offset, encodePayload('w', sequence));
    expect(anomalies(history)).toEqual(['lost', 'gap']);
    expect(history.counts.goneWithProcess).toBe(1);
  });

  it('may reappear once at another offset if they were read but never acknowledged', () => {
    const history = new History();
    history.writer('w', 'once');
    history.sent('w', 0, P0);
    history.read(P0, 0, encodePayload('w', 0));
    history.markLostWithProcess(P0, { base: 0, end: 10 });
    history.acknowledged('w', 0, 10);
    history.read(P0, 10, encodePayload('w', 0));
    expect(anomalies(history)).toEqual([]);
    history.read(P0, 11, encodePayload('w', 0));
    expect(anomalies(history)).toEqual(['duplicated']);
    expect(history.counts.goneWithProcess).toBe(0);
  });
});

describe('a second read of a shard', () => {
  it('lost: a record that was read before, acknowledged or not', () => {
    const { history } = acknowledgedHistory();
    history.sent('w', 5, P0);
    readAll(history, [0, 1, 2, 3, 4, 5]);
    history.readingAgain(P0);
    readAll(history, [0, 1, 2, 3]);
    history.expectAllAgain(P0);
    expect(anomalies(history)).toEqual(['lost', 'lost']);
  });

  it('records lost with their process are counted', () => {
    const { history } = acknowledgedHistory();
    readAll(history, [0, 1, 2, 3, 4]);
    history.markLostWithProcess(P0, { base: 3, end: 100 });
    history.readingAgain(P0);
    readAll(history, [0, 1, 2]);
    history.expectAllAgain(P0);
    expect(anomalies(history)).toEqual([]);
    expect(history.counts.goneWithProcess).toBe(2);
  });
});

describe('payloads', () => {
  it('round-trip, and every change is detected', () => {
    for (let sequence = 0; sequence < 50; sequence++) {
      const bytes = encodePayload('writer-1', sequence);
      expect(decodePayload(bytes)).toEqual({ writer: 'writer-1', sequence });
      for (let at = 0; at < bytes.length; at += 7) {
        const changed = Buffer.from(bytes);
        changed[at] = (changed[at] ?? 0) ^ 0x10;
        expect(decodePayload(changed)).toBeUndefined();
      }
    }
  });
});

/** Five records of one idempotent writer, acknowledged. */
function acknowledgedHistory({ offsets = true } = {}): { history: History } {
  const history = new History();
  history.writer('w', 'once');
  for (let sequence = 0; sequence < 5; sequence++) {
    history.sent('w', sequence, P0);
    history.acknowledged('w', sequence, offsets ? sequence : undefined);
  }
  return { history };
}

function atLeastOnce(count: number): History {
  const history = new History();
  history.writer('m', 'atLeastOnce');
  for (let sequence = 0; sequence < count; sequence++) {
    history.sent('m', sequence);
    history.acknowledged('m', sequence);
  }
  return history;
}

function readAll(history: History, sequences: readonly number[]): void {
  for (const [offset, sequence] of sequences.entries()) history.read(P0, offset, encodePayload('w', sequence));
}

function anomalies(history: History): Anomaly[] {
  history.expectSeen(history.outstanding());
  history.checkLogs();
  return history.violations.map((violation) => violation.anomaly);
}
