import { formatUnit, parseUnit } from '@robustmq/core/internal/runtime';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { UNIT_PATTERNS } from '../../src/runtime/units.ts';

test.each([
  ['ms', '10m', 600_000],
  ['ms', '1h30m', 5_400_000],
  ['ms', '1.5s', 1500],
  ['ms', '0', 0],
  ['ms', '7d', 604_800_000],
  ['ms', '7D', 604_800_000],
  ['ms', '90 minutes', 5_400_000],
  ['ms', '1 Hour 30 min', 5_400_000],
  ['bytes', '2_000_000', 2_000_000],
  ['ms', '1_000ms', 1000],
  ['ms', 'Never', -1],
  ['ms', 'never', -1],
  ['bytes', '128MiB', 134_217_728],
  ['bytes', '10 GB', 10_000_000_000],
  ['bytes', '64kib', 65_536],
  ['bytes', '1G', 1_000_000_000],
  ['bytes', '1Gi', 1_073_741_824],
  ['bytes', '64\u00a0MB', 64_000_000],
  ['bytes', '500 bytes', 500],
  ['bytes', '7B', 7],
  ['bytes', 'unlimited', -1],
] as const)('%s: %s is %d', (unit, text, value) => expect(parseUnit(unit, text)).toBe(value));

test.each([
  ['ms', '250'],
  ['bytes', '500'],
  ['ms', '10M'],
  ['ms', '3 months'],
  ['ms', '1,000'],
  ['ms', '10.000'],
  ['ms', '1 000'],
  ['ms', '10mm'],
  ['ms', ''],
  ['ms', '-5s'],
  ['ms', `${'9'.repeat(30)}d`],
  ['bytes', '10 parsecs'],
  ['bytes', 'MiB'],
  ['bytes', '1e9'],
] as const)('%s: %j is invalid', (unit, text) => expect(parseUnit(unit, text)).toBeUndefined());

test.each(['10GB', '2TB', '125MiB', '1000KiB', '7B'])('%s is formatted as it was written', (text) =>
  expect(formatUnit('bytes', parseUnit('bytes', text))).toBe(text),
);

test('a formatted value parses back to the same number', async () => {
  await fc.assert(
    fc.property(fc.constantFrom('ms' as const, 'bytes' as const), fc.nat({ max: 2 ** 45 }), (unit, value) => {
      expect(parseUnit(unit, formatUnit(unit, value))).toBe(value);
    }),
  );
});

test("the schema's patterns accept the same strings as the server", () => {
  const accepted = { ms: ['10m', '7D', '90 minutes', '1h 30m', 'Never'], bytes: ['128MiB', '1G', '64 mb', '1_000'] };
  const refused = { ms: ['10M', 'soon', '1,5h'], bytes: ['MiB', '1e9', '10 parsecs'] };
  for (const unit of ['ms', 'bytes'] as const) {
    const pattern = new RegExp(UNIT_PATTERNS[unit]);
    expect(accepted[unit].filter((text) => !pattern.test(text))).toEqual([]);
    expect(refused[unit].filter((text) => pattern.test(text))).toEqual([]);
  }
});
