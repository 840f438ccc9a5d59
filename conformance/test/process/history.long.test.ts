import { expect, test } from 'vitest';
import { type Fingerprint, History } from '../../src/process/history.ts';

/**
 * Three appends to one segment: at 10 (acknowledged, two batches), at 13 (acknowledged), and at 14 (no response, two
 * batches).
 */
function history(): History {
  const recorded = new History();
  recorded.tell({ tell: 'create', id: 'a' });
  recorded.tell({ tell: 'created', id: 'a' });
  recorded.tell({ tell: 'call', id: 'a', base: 10, prints: [fingerprint(1, 1), fingerprint(2, 2)] });
  recorded.tell({ tell: 'call', id: 'a', base: 13, prints: [fingerprint(3, 1)] });
  recorded.tell({ tell: 'acknowledged', id: 'a', base: 10, next: 13 });
  recorded.tell({ tell: 'acknowledged', id: 'a', base: 13, next: 14 });
  recorded.tell({ tell: 'call', id: 'a', base: 14, prints: [fingerprint(4, 1), fingerprint(5, 1)] });
  return recorded;
}

const ACKNOWLEDGED = [storedAt(10, 1, 1), storedAt(11, 2, 2), storedAt(13, 3, 1)];
const OUTCOME_UNKNOWN = [storedAt(14, 4, 1), storedAt(15, 5, 1)];

test('acknowledged appends must be present, and those with an unknown outcome may be', () => {
  for (const [found, end] of [
    [ACKNOWLEDGED, 14],
    [[...ACKNOWLEDGED, ...OUTCOME_UNKNOWN], 16],
  ] as const) {
    const recorded = history();
    recorded.read('a', found, end);
    expect(recorded.violations).toEqual([]);
  }
});

test.each([
  ['lost', [storedAt(10, 1, 1), storedAt(11, 2, 2)], 13],
  ['lost', [storedAt(10, 1, 1), storedAt(13, 3, 1)], 14],
  ['duplicated', [...ACKNOWLEDGED, storedAt(14, 3, 1)], 15],
  ['reordered', [storedAt(10, 3, 1), storedAt(11, 1, 1), storedAt(12, 2, 2)], 14],
  ['phantom', [...ACKNOWLEDGED, storedAt(20, 99, 1)], 21],
  ['changed', [storedAt(10, 1, 1), storedAt(11, 77, 2), storedAt(13, 3, 1)], 14],
  ['changed', [storedAt(10, 1, 1), storedAt(11, 2, 1), storedAt(13, 3, 1)], 14],
  ['renumbered', [storedAt(10, 1, 1), storedAt(11, 2, 2), storedAt(14, 3, 1)], 15],
  ['torn', [...ACKNOWLEDGED, storedAt(14, 4, 1)], 15],
] as const)('the anomaly %s is detected', (anomaly, found, end) => {
  const recorded = history();
  recorded.read('a', found, end);
  expect(recorded.violations.map((violation) => violation.anomaly)).toContain(anomaly);
});

test('a stored append that failed with outcome none is reported as phantom', () => {
  const recorded = history();
  recorded.tell({ tell: 'failed', id: 'a', base: 14, outcome: 'none', code: 'DISK_FULL' });
  recorded.read('a', [...ACKNOWLEDGED, ...OUTCOME_UNKNOWN], 16);
  expect(recorded.violations.map(({ anomaly }) => anomaly)).toEqual(['phantom', 'phantom']);
});

test('a created segment that disappears is reported as lost', () => {
  const recorded = history();
  recorded.tell({ tell: 'gone', id: 'a' });
  expect(recorded.violations.map(({ anomaly }) => anomaly)).toEqual(['lost']);
});

test('a segment whose creation got no response may be missing', () => {
  const recorded = new History();
  recorded.tell({ tell: 'create', id: 'b' });
  expect(recorded.open).toEqual(['b']);
  recorded.tell({ tell: 'gone', id: 'b' });
  expect(recorded.violations).toEqual([]);
  expect(recorded.open).toEqual([]);
});

test('an acknowledgement past a settled end is reported as lost', () => {
  const recorded = history();
  recorded.tell({ tell: 'ended', id: 'a', end: 14 });
  recorded.tell({ tell: 'acknowledged', id: 'a', base: 14, next: 16 });
  expect(recorded.violations.map(({ anomaly }) => anomaly)).toEqual(['lost']);
});

test('an end that changes is reported as moved', () => {
  const recorded = history();
  recorded.tell({ tell: 'ended', id: 'a', end: 14 });
  recorded.read('a', [...ACKNOWLEDGED, ...OUTCOME_UNKNOWN], 16);
  expect(recorded.violations.map(({ anomaly }) => anomaly)).toContain('moved');
});

test('an acknowledgement for different offsets than were appended is reported as renumbered', () => {
  const recorded = history();
  recorded.tell({ tell: 'acknowledged', id: 'a', base: 14, next: 15 });
  expect(recorded.violations.map(({ anomaly }) => anomaly)).toEqual(['renumbered']);
});

function fingerprint(crc: number, records: number): Fingerprint {
  return { crc, records };
}

function storedAt(base: number, crc: number, records: number): Fingerprint & { readonly base: number } {
  return { base, crc, records };
}
