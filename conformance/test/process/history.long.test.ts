import { expect, test } from 'vitest';
import { type Fingerprint, History } from '../../src/process/history.ts';

/**
 * Three appends to one segment: at 10 (acknowledged, two batches), at 13 (acknowledged), and at 14 (no response, two
 * batches).
 */
function history(): History {
  const told = new History();
  told.tell({ tell: 'create', id: 'a' });
  told.tell({ tell: 'created', id: 'a' });
  told.tell({ tell: 'call', id: 'a', base: 10, prints: [print(1, 1), print(2, 2)] });
  told.tell({ tell: 'call', id: 'a', base: 13, prints: [print(3, 1)] });
  told.tell({ tell: 'acknowledged', id: 'a', base: 10, next: 13 });
  told.tell({ tell: 'acknowledged', id: 'a', base: 13, next: 14 });
  told.tell({ tell: 'call', id: 'a', base: 14, prints: [print(4, 1), print(5, 1)] });
  return told;
}

const SOUND = [at(10, 1, 1), at(11, 2, 2), at(13, 3, 1)];
const DOUBTED = [at(14, 4, 1), at(15, 5, 1)];

test('acknowledged appends must be present, and those with an unknown outcome may be', () => {
  for (const [found, end] of [
    [SOUND, 14],
    [[...SOUND, ...DOUBTED], 16],
  ] as const) {
    const told = history();
    told.read('a', found, end);
    expect(told.violations).toEqual([]);
  }
});

test.each([
  ['lost', [at(10, 1, 1), at(11, 2, 2)], 13],
  ['lost', [at(10, 1, 1), at(13, 3, 1)], 14],
  ['duplicated', [...SOUND, at(14, 3, 1)], 15],
  ['reordered', [at(10, 3, 1), at(11, 1, 1), at(12, 2, 2)], 14],
  ['phantom', [...SOUND, at(20, 99, 1)], 21],
  ['changed', [at(10, 1, 1), at(11, 77, 2), at(13, 3, 1)], 14],
  ['changed', [at(10, 1, 1), at(11, 2, 1), at(13, 3, 1)], 14],
  ['renumbered', [at(10, 1, 1), at(11, 2, 2), at(14, 3, 1)], 15],
  ['torn', [...SOUND, at(14, 4, 1)], 15],
] as const)('the anomaly %s is detected', (anomaly, found, end) => {
  const told = history();
  told.read('a', found, end);
  expect(told.violations.map((violation) => violation.anomaly)).toContain(anomaly);
});

test('a stored append that failed with outcome none is reported as phantom', () => {
  const told = history();
  told.tell({ tell: 'failed', id: 'a', base: 14, outcome: 'none', code: 'DISK_FULL' });
  told.read('a', [...SOUND, ...DOUBTED], 16);
  expect(told.violations.map(({ anomaly }) => anomaly)).toEqual(['phantom', 'phantom']);
});

test('a created segment that disappears is reported as lost', () => {
  const told = history();
  told.tell({ tell: 'gone', id: 'a' });
  expect(told.violations.map(({ anomaly }) => anomaly)).toEqual(['lost']);
});

test('a segment whose creation got no response may be missing', () => {
  const told = new History();
  told.tell({ tell: 'create', id: 'b' });
  expect(told.open).toEqual(['b']);
  told.tell({ tell: 'gone', id: 'b' });
  expect(told.violations).toEqual([]);
  expect(told.open).toEqual([]);
});

test('an acknowledgement past a settled end is reported as lost', () => {
  const told = history();
  told.tell({ tell: 'ended', id: 'a', end: 14 });
  told.tell({ tell: 'acknowledged', id: 'a', base: 14, next: 16 });
  expect(told.violations.map(({ anomaly }) => anomaly)).toEqual(['lost']);
});

test('an end that changes is reported as moved', () => {
  const told = history();
  told.tell({ tell: 'ended', id: 'a', end: 14 });
  told.read('a', [...SOUND, ...DOUBTED], 16);
  expect(told.violations.map(({ anomaly }) => anomaly)).toContain('moved');
});

test('an acknowledgement for different offsets than were appended is reported as renumbered', () => {
  const told = history();
  told.tell({ tell: 'acknowledged', id: 'a', base: 14, next: 15 });
  expect(told.violations.map(({ anomaly }) => anomaly)).toEqual(['renumbered']);
});

function print(crc: number, records: number): Fingerprint {
  return { crc, records };
}

function at(base: number, crc: number, records: number): Fingerprint & { readonly base: number } {
  return { base, crc, records };
}
